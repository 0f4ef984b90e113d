"""Builds the node images: kind's base on Debian, Kubernetes, and the images that each node needs.

The images are imported but not unpacked, because containerd's overlay layers cannot be created within an image build. The core node unpacks
its images while it boots (images/node-core).
"""

import contextlib
import shutil
import tarfile
from collections.abc import Iterator, Mapping, Sequence
from io import BytesIO
from pathlib import Path
from typing import Any

from lab.adapters import shell
from lab.adapters.clock import SystemClock
from lab.adapters.image_import import explain_missing_layer, require_complete
from lab.core.errors import Unavailable
from lab.core.nodes import KUBELET, PODS_SLICE
from lab.core.paths import cache, project
from lab.experiments.runtime import DOCKERD
from lab.images import containers, golang, versions
from lab.images.parts import BuildContext
from lab.images.table import image_of_part

KUBERNETES_VERSION = f"v{versions.KUBERNETES}"
CLEAR_PROXY_VARIABLES = "ENV " + " ".join(f'{name}=""' for name in containers.PROXY_VARIABLES)
"""The docker command gives the user's proxies to every container, and a committed image would keep them for good."""
NODE_IMAGE_CHANGES = (
    'ENTRYPOINT ["/usr/local/bin/entrypoint", "/sbin/init"]',
    "CMD []",
    CLEAR_PROXY_VARIABLES,
    containers.COMMITTED_IMAGE_LABEL,
)
IMPORT_TIMEOUT_S = 600.0
"""Importing 1 GB takes 20 s on 2 cores."""

CONTAINERD_TIMEOUT_S = 60.0
DYNAMIC_LOADER = Path("/lib64/ld-linux-x86-64.so.2")
"""The kernel needs this dynamic loader to start conda-forge's programs, although they use no library."""

UNUSED_IMAGES = (
    "kube-apiserver",
    "kube-controller-manager",
    "kube-scheduler",
    "etcd",
    "kindnetd",
    "local-path-provisioner",
    "local-path-helper",
)
"""Only the control plane or kind's defaults use these images. They are removed from the other nodes, because a starting node copies its
whole image store."""

STOP_CONTAINERD = "pkill -x containerd; while pgrep -x containerd >/dev/null; do sleep 0.1; done; rm -f /var/log/bake.log"
DROP_RESOURCE_LIMITS = r"""
set -eu
sed -i 's/restrict_oom_score_adj = false/restrict_oom_score_adj = true/' /etc/containerd/config.toml
find /etc/systemd/system -maxdepth 1 -name '*.service' -type f -exec sed -i -E '/^(Limit[A-Z]+=infinity|OOMScoreAdjust=)/d' {} +
"""
"""This script adapts a node to hosts without CAP_SYS_RESOURCE, where nothing may lower its OOM score or raise its limits."""

REMOVE_FUSE_SNAPSHOTTER = r"sed -i '/^\[proxy_plugins\]/,/containerd-fuse-overlayfs.sock/d' /etc/containerd/config.toml"
"""This script removes a snapshotter that only rootless engines have. Elsewhere containerd keeps retrying its socket, which costs 2 % of
a core per node."""

REMOVE_CONTAINER_HOOK = "cd /etc/containerd && jq 'del(.hooks)' cri-base.json >new.json && mv new.json cri-base.json"
"""This script removes kind's container hook, which the lab does not need and which takes 5 % of all CPU while the pods start."""

FIX_GO_PROCESSORS = r"""
for unit in kubelet containerd docker cri-dockerd; do
    mkdir -p /etc/systemd/system/$unit.service.d
    printf '[Service]\nEnvironment=GOMAXPROCS=2\n' >/etc/systemd/system/$unit.service.d/go-processors.conf
done
"""
"""This script gives kubelet and runtime two Go processors. They start before their node is pinned, and would take one for each core."""

MOVE_KUBELET_TO_OWN_SLICE = rf"""
printf '[Unit]\nWants={PODS_SLICE}\nAfter={PODS_SLICE}\n[Service]\nSlice={KUBELET}\n' >/etc/systemd/system/kubelet.service.d/slice.conf
"""
"""This script leaves kind's `kubelet.slice` to the pods, so that it can have their weight. It must still be active before the kubelet
starts, because it is the kubelet's cgroup root."""

REMOVE_VOLUME_PROVISIONER = "rm -f /kind/manifests/default-storage.yaml"
"""This script removes kind's volume provisioner, which the lab does not need and which could run on a capped node."""

SET_OPEN_FILES_LIMIT = r"""
mkdir -p /etc/systemd/system/containerd.service.d
printf '[Service]\nLimitNOFILE=524288\n' >/etc/systemd/system/containerd.service.d/open-files.conf
"""
"""This script lets containerd, and so the pods, open as many files as systemd's default hard limit allows. If the host allows fewer,
systemd sets the host's limit. Without it, pods get 1,024. Built nodes need no such setting, because Debian's containerd passes its hard
limit on."""

ADAPT_NODE = f"{DROP_RESOURCE_LIMITS}\n{SET_OPEN_FILES_LIMIT}\n{REMOVE_FUSE_SNAPSHOTTER}\n{REMOVE_VOLUME_PROVISIONER}"
"""This script applies the lab's changes to a published node image."""
IMAGE_ARCHIVE_PATH, PAUSE_IMAGE_NAME_PATH = "/kind/docker-images.tar", "/kind/pause-image"
"""images/node-dockerd/lab-cri-dockerd reads these files."""

APP_NODE_IMAGES = ("kube-proxy", "pause", "workload", "consul")
"""An app node needs these images in this order. Each is the last component of an image name."""


def build_node_base(context: BuildContext) -> dict[str, Any]:
    """Build the base of the node image: Debian with systemd, containerd and the files of kind's Go module."""
    kind = golang.module_folder(context, f"sigs.k8s.io/kind@v{versions.KIND}")
    return containers.build_image(context, "node-base", image_of_part("node-base").tag, {"kind": kind / "images" / "base" / "files"})


def build_kindest_node(context: BuildContext) -> dict[str, Any]:
    """Build a node image like kind's own: node-base with Kubernetes and the images that kubeadm needs."""
    wanted = kubeadm_images()
    ours = {name: f"cascade-lab/{name}:{tag.rpartition(':')[2]}" for name, tag in wanted.items()}
    for name, tag in ours.items():
        context.step.set_detail(f"image {tag}, log {context.log}")
        _build_program_image(context, name, tag)
    with containers.temporary_container(image_of_part("node-base").tag) as container:
        for name in ("kubeadm", "kubelet", "kubectl"):
            shell.run(["docker", "cp", str(golang.binary_path(name)), f"{container}:/usr/bin/{name}"], timeout_s=120)
        containers.exec_in_container(
            container, ["sh", "-c", f"chown root:root /usr/bin/kube* && printf {KUBERNETES_VERSION} > /kind/version"]
        )
        pause = wanted["pause"].replace("/", r"\/")
        containers.exec_in_container(
            container, ["sed", "-i", f's/sandbox_image = .*/sandbox_image = "{pause}"/', "/etc/containerd/config.toml"]
        )
        containers.exec_in_container(container, ["sh", "-c", DROP_RESOURCE_LIMITS])
        containers.exec_in_container(container, ["sh", "-c", REMOVE_FUSE_SNAPSHOTTER])
        import_images(context, container, list(ours.values()), names=dict(zip(ours.values(), wanted.values(), strict=True)))
        made = commit_node_image(container, image_of_part("kindest-node").tag)
    shell.run_unchecked(["docker", "image", "rm", *ours.values()], timeout_s=120)  # The node image has copies.
    return made


def adapt_published_node(source: str, tag: str) -> dict[str, Any]:
    """Apply the lab's changes to a published node image, and give it a name of the lab."""
    with containers.temporary_container(source) as container:
        containers.exec_in_container(container, ["sh", "-c", ADAPT_NODE])
        return commit_node_image(container, tag)


def build_node_image(part: str, scripts: Sequence[str], context: BuildContext) -> dict[str, Any]:
    """Build a node image with the images that it needs, without those of the control plane, and with the systemd units of images/NAME.

    The shell `scripts` make further changes.
    """
    with containers.temporary_container(image_of_part("kindest-node").tag) as container:
        for script in (REMOVE_FUSE_SNAPSHOTTER, REMOVE_CONTAINER_HOOK, FIX_GO_PROCESSORS, *scripts):
            containers.exec_in_container(container, ["sh", "-c", script])
        for unit in sorted((project() / "images" / (image_of_part(part).name or part)).glob("*.service")):
            shell.run(["docker", "cp", str(unit), f"{container}:/etc/systemd/system/{unit.name}"], timeout_s=60)
            containers.exec_in_container(container, ["systemctl", "enable", unit.name])
        import_images(
            context,
            container,
            [image_of_part(need).tag for need in image_of_part(part).needs if need != "kindest-node"],
            drop=UNUSED_IMAGES,
        )
        return commit_node_image(container, image_of_part(part).tag)


def import_images(
    context: BuildContext, container: str, tags: Sequence[str], drop: Sequence[str] = (), names: Mapping[str, str] | None = None
) -> None:
    """Import images from the engine into the container that becomes a node image.

    Args:
        context: shows progress and takes the output.
        container: the container.
        tags: images in the engine.
        drop: images to remove first, by the last part of their names.
        names: new names in the node, by tag, for images that are renamed.
    """
    with running_containerd(container) as ctr:
        _remove_references(ctr, references_to_images(shell.run([*ctr, "list"], timeout_s=60), drop))
        context.step.set_detail(f"importing {len(tags)} images, log {context.log}")
        # --all-platforms would fail: the archive of a pulled image lists platforms whose layers the engine does not have.
        importer = ["docker", "exec", "--interactive", *ctr[2:], "import", "--no-unpack", "--digests", "-"]
        tried = f"copy {', '.join(tags)} into a node image"
        with explain_missing_layer(tried):
            shell.pipe(["docker", "save", *tags], importer, timeout_s=IMPORT_TIMEOUT_S, log=context.log)
        require_complete(ctr, [f"docker.io/{tag}" for tag in tags], tried)
        for tag, name in (names or {}).items():
            shell.run([*ctr, "tag", f"docker.io/{tag}", name], timeout_s=60)
        stored = shell.run([*ctr, "list", "--quiet"], timeout_s=60).split()
        # Otherwise the archive's index would keep removed images.
        _remove_references(ctr, [name for name in stored if name.startswith("import-") or name.removeprefix("docker.io/") in (names or {})])


@contextlib.contextmanager
def running_containerd(container: str) -> Iterator[list[str]]:
    """Run containerd in a container, and yield the prefix of a `ctr images` command for Kubernetes' images."""
    shell.run(["docker", "exec", "--detach", container, "sh", "-c", "exec containerd >/var/log/bake.log 2>&1"], timeout_s=30)
    _wait_for_containerd(container)
    yield ["docker", "exec", container, "ctr", "--namespace", "k8s.io", "images"]
    shell.run(["docker", "exec", container, "sh", "-c", STOP_CONTAINERD], timeout_s=60)


def references_to_images(listing: str, names: Sequence[str]) -> list[str]:
    """Return all references to these images. containerd keeps an image until all of its names and digests are removed.

    Args:
        listing: output of `ctr images list`: reference, type, digest, ...
        names: last parts of image names, such as `etcd`.
    """
    rows = [line.split()[:3] for line in listing.splitlines()[1:] if line.strip()]
    digests = {digest for ref, _, digest in rows if ref.split("@")[0].rsplit(":", 1)[0].rsplit("/", 1)[-1] in names}
    return [ref for ref, _, digest in rows if digest in digests]


def _remove_references(ctr: Sequence[str], refs: Sequence[str]) -> None:
    if refs:
        shell.run([*ctr, "remove", "--sync", *refs], timeout_s=120)


def commit_node_image(container: str, tag: str) -> dict[str, Any]:
    """Stop a container and commit it as an image that starts like kind's nodes. Committing a running container would pause it, and it
    could stay paused.
    """
    shell.run(["docker", "kill", container], timeout_s=60)
    shell.run(
        ["docker", "commit", *(word for change in NODE_IMAGE_CHANGES for word in ("--change", change)), container, tag], timeout_s=600
    )
    return containers.image_stamp(tag)


def kubeadm_images() -> dict[str, str]:
    """Return the image names by program, as this version of kubeadm expects them."""
    listed = shell.run(
        [str(golang.binary_path("kubeadm")), "config", "images", "list", f"--kubernetes-version={KUBERNETES_VERSION}"], timeout_s=60
    )
    return {tag.rsplit(":", 1)[0].rsplit("/", 1)[-1]: tag for tag in listed.split()}


def _build_program_image(context: BuildContext, name: str, tag: str) -> None:
    """Build an image with one program that needs no library; for kube-proxy also with iptables."""
    program = golang.binary_path(name)
    if name == "kube-proxy":
        containers.build_image(context, "kube-proxy", tag, {"program": program})
        return
    path = "/coredns" if name == "coredns" else "/pause" if name == "pause" else f"/usr/local/bin/{name}"
    env_path = "ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
    with containers.temporary_tar_path(name) as tar:
        _tar_program(tar, program, path)
        argv = ["docker", "import", "--change", env_path, "--change", f'ENTRYPOINT ["{path}"]', str(tar), tag]
        shell.run(argv, timeout_s=120, log=context.log)


def _tar_program(tar: Path, program: Path, path: str) -> None:
    """Write a file system with a program, /tmp and /etc/passwd, which some programs read."""
    with tarfile.open(tar, "w") as packed:
        folder = tarfile.TarInfo("tmp")
        folder.type, folder.mode = tarfile.DIRTYPE, 0o1777
        packed.addfile(folder)
        users = tarfile.TarInfo("etc/passwd")
        text = b"root:x:0:0:root:/:/sbin/nologin\nnobody:x:65534:65534:nobody:/:/sbin/nologin\n"
        users.size, users.mode = len(text), 0o644
        packed.addfile(users, BytesIO(text))
        packed.add(program, path.lstrip("/"), filter=_owned_by_root)
        if DYNAMIC_LOADER.exists():
            packed.add(DYNAMIC_LOADER.resolve(), str(DYNAMIC_LOADER).lstrip("/"), filter=_owned_by_root)


def _owned_by_root(member: tarfile.TarInfo) -> tarfile.TarInfo:
    member.uid = member.gid = member.mtime = 0
    member.uname = member.gname = ""
    member.mode = 0o755
    return member


def _wait_for_containerd(container: str) -> None:
    clock = SystemClock()
    end_s = clock.now_s() + CONTAINERD_TIMEOUT_S
    while clock.now_s() < end_s:
        ran = shell.run_unchecked(["docker", "exec", container, "ctr", "version"], timeout_s=20)
        if ran.code == 0:
            return
        clock.sleep(0.3)
    raise Unavailable("start containerd in a node image", ran.err.strip()[-500:], f"docker logs {container}")


def remove_build_leftovers() -> None:
    """Remove the work folders and containers of interrupted builds."""
    shutil.rmtree(cache() / "work", ignore_errors=True)
    left = shell.run(
        ["docker", "ps", "--all", "--quiet", "--filter", f"label={containers.TEMPORARY_CONTAINER_LABEL}"], timeout_s=60
    ).split()
    for container in left:
        containers.remove_container(container)


def build_dockerd_node(context: BuildContext) -> dict[str, Any]:
    """Add Docker to the app node, and move the images from containerd's store into an archive.

    Docker has its own image store, which cannot be filled in an image build. So the archive is imported while the node boots.
    """
    tag = image_of_part(DOCKERD.part).tag
    containers.build_image(context, DOCKERD.part, tag, {"cri-dockerd": golang.binary_path("cri-dockerd")})
    with containers.temporary_container(tag) as container:
        with running_containerd(container) as ctr:
            stored = select_app_node_images(shell.run([*ctr, "list", "--quiet"], timeout_s=60).split())
            context.step.set_detail(f"packing {len(stored)} images, log {context.log}")
            shell.run([*ctr, "export", IMAGE_ARCHIVE_PATH, *stored], timeout_s=IMPORT_TIMEOUT_S)
        pause = next(name for name in stored if "/pause:" in name)
        # A starting node would copy everything left in the store.
        containers.exec_in_container(container, ["sh", "-ec", f"printf %s {pause} >{PAUSE_IMAGE_NAME_PATH}; rm -rf /var/lib/containerd/*"])
        return commit_node_image(container, tag)


def select_app_node_images(stored: list[str]) -> list[str]:
    """Return the tagged names of the images in `APP_NODE_IMAGES`, in that order."""
    tagged = [name for name in stored if "@" not in name and not name.startswith("sha256:")]
    return [name for word in APP_NODE_IMAGES for name in tagged if name.rpartition(":")[0].rpartition("/")[2] == word]
