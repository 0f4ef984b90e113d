"""Builds the base image: a minimal Debian from its package registry, without files that no container needs."""

import shutil
from typing import Any

from lab.adapters import shell
from lab.core.paths import cache, project
from lab.images import containers, versions
from lab.images.parts import BuildContext
from lab.images.table import image_of_part

BOOTSTRAP_TIMEOUT_S = 1800.0
"""debootstrap takes 35 s with a fast mirror."""

EMPTIED_FOLDERS = ("usr/share/doc", "usr/share/man", "usr/share/locale", "usr/share/info", "var/lib/apt/lists", "var/cache/apt", "var/log")
"""These folders are emptied, as in Debian's official slim images."""

DPKG_CONFIG = "\n".join([*(f"path-exclude /{path}/*" for path in EMPTIED_FOLDERS[:4]), "force-unsafe-io"]) + "\n"
"""An interrupted build starts again, so dpkg need not wait for the disk after each file; Debian's official images have this too."""


def build_debian_image(context: BuildContext) -> dict[str, Any]:
    """Run debootstrap (in a mount namespace, so that an interrupt leaves no mounts) and import the result as an image.

    Signatures are checked with Debian's key for this release, because other distributions may only have older keys.
    """
    root = cache() / "work" / "debian"
    shutil.rmtree(root, ignore_errors=True)
    root.mkdir(parents=True)
    context.step.set_detail(f"debootstrap, log {context.log}")
    keyring = f"--keyring={project() / 'images' / 'debian' / 'release-key.gpg'}"
    argv = ["unshare", "--mount", "debootstrap", "--variant=minbase", keyring, versions.DEBIAN, str(root)]
    shell.run(argv, timeout_s=BOOTSTRAP_TIMEOUT_S, log=context.log, env={"DPKG_FORCE": "unsafe-io"})
    for path in EMPTIED_FOLDERS:
        for entry in (root / path).iterdir() if (root / path).is_dir() else ():
            shutil.rmtree(entry) if entry.is_dir() and not entry.is_symlink() else entry.unlink()
    (root / "etc/dpkg/dpkg.cfg.d/cascade-lab").write_text(DPKG_CONFIG)
    (root / "etc/apt/apt.conf.d/cascade-lab").write_text('Acquire::Languages "none";\nAPT::Install-Recommends "false";\n')
    for name in ("etc/resolv.conf", "etc/hostname"):
        (root / name).unlink(missing_ok=True)
    tag = image_of_part("debian").tag
    context.step.set_detail("importing it as an image")
    pack = ["tar", "--create", "--numeric-owner", "--one-file-system", "--directory", str(root), "."]
    shell.pipe(pack, ["docker", "import", "--change", 'CMD ["bash"]', "-", tag], timeout_s=600, log=context.log)
    shutil.rmtree(root)
    return containers.image_stamp(tag)
