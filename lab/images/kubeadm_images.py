"""Builds the images that kubeadm needs to start a cluster, such as etcd and kube-apiserver.

A node image that is built without a container registry must contain these images. Each is made from
one program in the lab's cache, and all but kube-proxy's contain almost nothing else.
"""

import tarfile
from io import BytesIO
from pathlib import Path

from lab.adapters import shell
from lab.images import containers, golang, versions
from lab.images.parts import BuildContext

KUBERNETES_VERSION = f"v{versions.KUBERNETES}"

DYNAMIC_LOADER = Path("/lib64/ld-linux-x86-64.so.2")
"""The kernel needs this loader to start conda-forge's programs, although they use no library."""

SET_PATH = "ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
PASSWD = b"root:x:0:0:root:/:/sbin/nologin\nnobody:x:65534:65534:nobody:/:/sbin/nologin\n"


def official_names() -> dict[str, str]:
    """Return the names that kubeadm expects, by program: `{"pause": "REGISTRY/pause:3.10"}`."""
    kubeadm = str(golang.binary_path("kubeadm"))
    argv = [kubeadm, "config", "images", "list", f"--kubernetes-version={KUBERNETES_VERSION}"]
    names = shell.run(argv, timeout_s=60).split()
    return {short_name(name): name for name in names}


def short_name(reference: str) -> str:
    """Return an image's name without registry, path, tag and digest, such as "etcd"."""
    without_digest = reference.partition("@")[0]
    repository = without_digest.rsplit(":", 1)[0]
    return repository.rsplit("/", 1)[-1]


def build_program_image(context: BuildContext, program: str, tag: str) -> None:
    """Build the image of one of the programs in `official_names`."""
    binary = golang.binary_path(program)
    if program == "kube-proxy":  # It also needs iptables.
        containers.build_image(context, "kube-proxy", tag, {"program": binary})
        return

    entrypoint = f"/{program}" if program in ("coredns", "pause") else f"/usr/local/bin/{program}"
    changes = ["--change", SET_PATH, "--change", f'ENTRYPOINT ["{entrypoint}"]']
    with containers.temporary_tar_path(program) as tar_path:
        _write_file_system(tar_path, binary, entrypoint)
        argv = ["docker", "import", *changes, str(tar_path), tag]
        shell.run(argv, timeout_s=120, log=context.log)


def _write_file_system(tar_path: Path, binary: Path, entrypoint: str) -> None:
    """Pack the binary as `entrypoint`, with /tmp and /etc/passwd, which some programs read."""
    tmp_folder = tarfile.TarInfo("tmp")
    tmp_folder.type = tarfile.DIRTYPE
    tmp_folder.mode = 0o1777

    passwd_file = tarfile.TarInfo("etc/passwd")
    passwd_file.size = len(PASSWD)
    passwd_file.mode = 0o644

    with tarfile.open(tar_path, "w") as tar:
        tar.addfile(tmp_folder)
        tar.addfile(passwd_file, BytesIO(PASSWD))
        tar.add(binary, entrypoint.lstrip("/"), filter=_as_executable_of_root)
        if DYNAMIC_LOADER.exists():
            loader_name = str(DYNAMIC_LOADER).lstrip("/")
            tar.add(DYNAMIC_LOADER.resolve(), loader_name, filter=_as_executable_of_root)


def _as_executable_of_root(member: tarfile.TarInfo) -> tarfile.TarInfo:
    member.uid = member.gid = member.mtime = 0
    member.uname = member.gname = ""
    member.mode = 0o755
    return member
