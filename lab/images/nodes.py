"""Builds the images of kind's nodes, each with the images that its pods need in its own store.

The chain is: node-base (Debian, systemd, containerd), kindest-node (with Kubernetes; built or
pulled), and from that the core and app nodes. Most steps change a temporary container and commit
it. The pods' images are imported but not unpacked, because containerd's overlay layers cannot be
created within an image build. The core node unpacks them while it boots (images/node-core).
"""

import contextlib
import shutil
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from lab.adapters import shell
from lab.adapters.clock import SystemClock
from lab.adapters.image_import import explain_missing_layer, require_complete
from lab.core.errors import Unavailable
from lab.core.paths import cache
from lab.experiments.runtime import DOCKERD
from lab.images import containers, golang, kubeadm_images, node_scripts, versions
from lab.images.kubeadm_images import KUBERNETES_VERSION, short_name
from lab.images.parts import BuildContext, BuildResult, recipe_folder
from lab.images.table import image_of_part

CLEAR_PROXY_VARIABLES = "ENV " + " ".join(f'{name}=""' for name in containers.PROXY_VARIABLES)
"""Docker gives the user's proxies to every container, and a committed image would keep them."""

NODE_IMAGE_CHANGES = (
    'ENTRYPOINT ["/usr/local/bin/entrypoint", "/sbin/init"]',
    "CMD []",
    CLEAR_PROXY_VARIABLES,
    containers.COMMITTED_IMAGE_LABEL,
)
"""These Dockerfile instructions make a temporary container's image start like kind's nodes."""

IMPORT_TIMEOUT_S = 600.0
"""Importing 1 GB takes 20 s on 2 cores."""

CONTAINERD_TIMEOUT_S = 60.0
START_CONTAINERD = "exec containerd >/var/log/bake.log 2>&1"
STOP_CONTAINERD = (
    "pkill -x containerd; while pgrep -x containerd >/dev/null; do sleep 0.1; done; "
    "rm -f /var/log/bake.log"
)

UNUSED_IMAGES = (
    "kube-apiserver",
    "kube-controller-manager",
    "kube-scheduler",
    "etcd",
    "kindnetd",
    "local-path-provisioner",
    "local-path-helper",
)
"""Only the control plane or kind's defaults use these images. They are removed from the other
nodes, because a starting node copies its whole image store."""

APP_NODE_IMAGES = ("kube-proxy", "pause", "workload", "consul")
"""An app node needs the images with these short names, in this order."""

# images/node-dockerd/lab-cri-dockerd reads these two files.
IMAGE_ARCHIVE_PATH = "/kind/docker-images.tar"
PAUSE_IMAGE_NAME_PATH = "/kind/pause-image"


def build_node_base(context: BuildContext) -> BuildResult:
    """Build Debian with systemd, containerd, and the node's files from kind's Go module."""
    kind_module = golang.module_folder(context, f"sigs.k8s.io/kind@v{versions.KIND}")
    extra_files = {"kind": kind_module / "images" / "base" / "files"}
    return containers.build_image(context, "node-base", image_of_part("node-base").tag, extra_files)


def build_kindest_node(context: BuildContext) -> BuildResult:
    """Build a node image like kind's own: node-base with Kubernetes and kubeadm's images."""
    # The images have names of the lab in the engine, and their official names only in the node.
    official_names = kubeadm_images.official_names()
    official_name_by_tag = {}
    for program, official_name in official_names.items():
        _, _, version = official_name.rpartition(":")
        tag = f"cascade-lab/{program}:{version}"
        context.step.set_detail(f"image {tag}, log {context.log}")
        kubeadm_images.build_program_image(context, program, tag)
        official_name_by_tag[tag] = official_name
    tags = list(official_name_by_tag)

    with containers.temporary_container(image_of_part("node-base").tag) as container:
        _install_kubernetes(container, pause_image=official_names["pause"])
        _run_scripts(container, *node_scripts.FOR_BUILT_KINDEST_NODE)
        import_images(context, container, tags, new_names=official_name_by_tag)
        result = commit_node_image(container, image_of_part("kindest-node").tag)

    shell.run_unchecked(["docker", "image", "rm", *tags], timeout_s=120)  # The node has copies.
    return result


def _install_kubernetes(container: str, pause_image: str) -> None:
    for program in ("kubeadm", "kubelet", "kubectl"):
        _copy_into(container, golang.binary_path(program), "/usr/bin", timeout_s=120)
    script = f"chown root:root /usr/bin/kube* && printf {KUBERNETES_VERSION} > /kind/version"
    _run_scripts(container, script)

    escaped_image = pause_image.replace("/", r"\/")
    edit = f's/sandbox_image = .*/sandbox_image = "{escaped_image}"/'
    containers.exec_in_container(container, ["sed", "-i", edit, "/etc/containerd/config.toml"])


def adapt_published_node(source: str, tag: str) -> BuildResult:
    """Apply the lab's changes to the pulled node image `source`, and store the result as `tag`."""
    with containers.temporary_container(source) as container:
        _run_scripts(container, node_scripts.FOR_PULLED_KINDEST_NODE)
        return commit_node_image(container, tag)


def build_worker_node(part: str, scripts: Sequence[str], context: BuildContext) -> BuildResult:
    """Build the image of a core or app node from kindest-node.

    The node is changed by the shell `scripts`, and gets the systemd units of its recipe. Its store
    gets the images that the part depends on, and loses those of the control plane.
    """
    image = image_of_part(part)
    with containers.temporary_container(image_of_part("kindest-node").tag) as container:
        _run_scripts(container, *scripts)

        for unit in sorted(recipe_folder(image.recipe).glob("*.service")):
            _copy_into(container, unit, "/etc/systemd/system", timeout_s=60)
            containers.exec_in_container(container, ["systemctl", "enable", unit.name])

        tags = [image_of_part(need).tag for need in image.needs if need != "kindest-node"]
        import_images(context, container, tags, drop=UNUSED_IMAGES)
        return commit_node_image(container, image.tag)


def build_dockerd_node(context: BuildContext) -> BuildResult:
    """Add Docker to the app node, and move the images from containerd's store into an archive.

    Docker has its own image store, which cannot be filled in an image build. So the node imports
    the archive while it boots.
    """
    tag = image_of_part(DOCKERD.part).tag
    extra_files = {"cri-dockerd": golang.binary_path("cri-dockerd")}
    containers.build_image(context, DOCKERD.part, tag, extra_files)

    with containers.temporary_container(tag) as container:
        with running_containerd(container) as ctr:
            names = select_app_node_images(_list_references(ctr))
            context.step.set_detail(f"packing {len(names)} images, log {context.log}")
            shell.run([*ctr, "export", IMAGE_ARCHIVE_PATH, *names], timeout_s=IMPORT_TIMEOUT_S)

        # containerd's store is emptied, because a starting node would copy all that is left there.
        pause_image = next(name for name in names if "/pause:" in name)
        script = f"printf %s {pause_image} >{PAUSE_IMAGE_NAME_PATH}; rm -rf /var/lib/containerd/*"
        containers.exec_in_container(container, ["sh", "-ec", script])
        return commit_node_image(container, tag)


def select_app_node_images(references: list[str]) -> list[str]:
    """Return the references that name one of `APP_NODE_IMAGES` by tag, in that order."""
    selected = []
    for wanted in APP_NODE_IMAGES:
        for reference in references:
            is_digest = "@" in reference or reference.startswith("sha256:")
            if not is_digest and short_name(reference) == wanted:
                selected.append(reference)
    return selected


def import_images(
    context: BuildContext,
    container: str,
    tags: Sequence[str],
    drop: Sequence[str] = (),
    new_names: Mapping[str, str] | None = None,
) -> None:
    """Copy images from the engine into containerd's store in a temporary container.

    The images with the short names in `drop`, such as "etcd", are removed from the store first.
    `new_names` has the name in the node, by tag, for each image that is renamed.
    """
    new_names = new_names or {}
    with running_containerd(container) as ctr:
        listing = shell.run([*ctr, "list"], timeout_s=60)
        _remove_references(ctr, references_to_images(listing, drop))

        context.step.set_detail(f"importing {len(tags)} images, log {context.log}")
        _stream_images(ctr, tags, context.log)

        for tag, new_name in new_names.items():
            shell.run([*ctr, "tag", f"docker.io/{tag}", new_name], timeout_s=60)

        obsolete = []
        for reference in _list_references(ctr):
            # The archive's index would keep images that are removed later.
            is_archive_index = reference.startswith("import-")
            was_renamed = reference.removeprefix("docker.io/") in new_names
            if is_archive_index or was_renamed:
                obsolete.append(reference)
        _remove_references(ctr, obsolete)


def _stream_images(ctr: Sequence[str], tags: Sequence[str], log: Path) -> None:
    """Pipe `docker save` into `ctr import`, and check that no layer is missing."""
    # --all-platforms would fail: the archive of a pulled image lists platforms whose layers the
    # engine does not have.
    ctr_with_stdin = ["docker", "exec", "--interactive", *ctr[2:]]
    import_archive = [*ctr_with_stdin, "import", "--no-unpack", "--digests", "-"]

    tried = f"copy {', '.join(tags)} into a node image"
    with explain_missing_layer(tried):
        shell.pipe(["docker", "save", *tags], import_archive, timeout_s=IMPORT_TIMEOUT_S, log=log)
    require_complete(ctr, [f"docker.io/{tag}" for tag in tags], tried)


def references_to_images(listing: str, short_names: Sequence[str]) -> list[str]:
    """Return all references to the images with these short names, from `ctr images list`.

    containerd keeps an image until all of its names and digests are removed.
    """
    digest_by_reference = {}
    for row in listing.splitlines()[1:]:  # The first line has the column titles.
        if row.strip():
            reference, _media_type, digest = row.split()[:3]
            digest_by_reference[reference] = digest

    rows = digest_by_reference.items()
    digests = {digest for reference, digest in rows if short_name(reference) in short_names}
    return [reference for reference, digest in rows if digest in digests]


def _list_references(ctr: Sequence[str]) -> list[str]:
    return shell.run([*ctr, "list", "--quiet"], timeout_s=60).split()


def _remove_references(ctr: Sequence[str], references: Sequence[str]) -> None:
    if references:
        shell.run([*ctr, "remove", "--sync", *references], timeout_s=120)


@contextlib.contextmanager
def running_containerd(container: str) -> Iterator[list[str]]:
    """Run containerd in a container, and yield the start of a `ctr images` command for it."""
    shell.run(["docker", "exec", "--detach", container, "sh", "-c", START_CONTAINERD], timeout_s=30)
    _wait_for_containerd(container)
    yield ["docker", "exec", container, "ctr", "--namespace", "k8s.io", "images"]
    shell.run(["docker", "exec", container, "sh", "-c", STOP_CONTAINERD], timeout_s=60)


def _wait_for_containerd(container: str) -> None:
    clock = SystemClock()
    deadline_s = clock.now_s() + CONTAINERD_TIMEOUT_S
    while clock.now_s() < deadline_s:
        result = shell.run_unchecked(["docker", "exec", container, "ctr", "version"], timeout_s=20)
        if result.code == 0:
            return
        clock.sleep(0.3)

    cause = result.err.strip()[-500:]
    raise Unavailable("start containerd in a node image", cause, f"docker logs {container}")


def commit_node_image(container: str, tag: str) -> BuildResult:
    """Stop a temporary container, and commit it as a node image."""
    # Committing a running container would pause it, and it could stay paused.
    shell.run(["docker", "kill", container], timeout_s=60)

    argv = ["docker", "commit"]
    for change in NODE_IMAGE_CHANGES:
        argv += ["--change", change]
    shell.run([*argv, container, tag], timeout_s=600)
    return containers.describe_image(tag)


def remove_build_leftovers() -> None:
    """Remove the work folders and temporary containers of interrupted builds."""
    shutil.rmtree(cache() / "work", ignore_errors=True)

    label_filter = f"label={containers.TEMPORARY_CONTAINER_LABEL}"
    argv = ["docker", "ps", "--all", "--quiet", "--filter", label_filter]
    for container in shell.run(argv, timeout_s=60).split():
        containers.remove_container(container)


def _run_scripts(container: str, *scripts: str) -> None:
    for script in scripts:
        containers.exec_in_container(container, ["sh", "-c", script])


def _copy_into(container: str, file: Path, folder: str, timeout_s: float) -> None:
    destination = f"{container}:{folder}/{file.name}"
    shell.run(["docker", "cp", str(file), destination], timeout_s=timeout_s)
