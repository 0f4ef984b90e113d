"""Builds the image on which all other built images are based: a minimal Debian.

debootstrap installs Debian from its package registry into a folder, which takes root. Files that no
container needs are removed, and Docker imports the rest as an image.
"""

import shutil
from pathlib import Path

from lab.adapters import shell
from lab.core.paths import cache
from lab.images import containers, versions
from lab.images.parts import BuildContext, BuildResult, recipe_folder
from lab.images.table import image_of_part

BOOTSTRAP_TIMEOUT_S = 1800.0
"""debootstrap takes 35 s with a fast mirror."""

MANUAL_FOLDERS = ("usr/share/doc", "usr/share/man", "usr/share/locale", "usr/share/info")
EMPTIED_FOLDERS = (*MANUAL_FOLDERS, "var/lib/apt/lists", "var/cache/apt", "var/log")
"""These folders are emptied, as in Debian's official slim images."""

APT_CONFIG = 'Acquire::Languages "none";\nAPT::Install-Recommends "false";\n'


def build_debian_image(context: BuildContext) -> BuildResult:
    """Build the image of the part `debian`."""
    root = cache() / "work" / "debian"
    shutil.rmtree(root, ignore_errors=True)
    root.mkdir(parents=True)

    context.step.set_detail(f"debootstrap, log {context.log}")
    _bootstrap(root, context.log)

    for folder in EMPTIED_FOLDERS:
        _empty_folder(root / folder)
    (root / "etc/dpkg/dpkg.cfg.d/cascade-lab").write_text(_dpkg_config())
    (root / "etc/apt/apt.conf.d/cascade-lab").write_text(APT_CONFIG)
    # debootstrap has copied these two files from the host.
    for file in ("etc/resolv.conf", "etc/hostname"):
        (root / file).unlink(missing_ok=True)

    context.step.set_detail("importing it as an image")
    tag = image_of_part("debian").tag
    pack = ["tar", "--create", "--numeric-owner", "--one-file-system"]
    pack += ["--directory", str(root), "."]
    import_image = ["docker", "import", "--change", 'CMD ["bash"]', "-", tag]
    shell.pipe(pack, import_image, timeout_s=600, log=context.log)

    shutil.rmtree(root)
    return containers.describe_image(tag)


def _bootstrap(root: Path, log: Path) -> None:
    # Other distributions may only have keys that are older than this release of Debian.
    keyring = recipe_folder("debian") / "release-key.gpg"
    argv = ["debootstrap", "--variant=minbase", f"--keyring={keyring}", versions.DEBIAN, str(root)]

    # In a mount namespace of its own, an interrupted debootstrap leaves no mounts.
    argv = ["unshare", "--mount", *argv]
    shell.run(argv, timeout_s=BOOTSTRAP_TIMEOUT_S, log=log, env={"DPKG_FORCE": "unsafe-io"})


def _dpkg_config() -> str:
    """Return the settings of dpkg for the images that are built on this one."""
    lines = [f"path-exclude /{folder}/*" for folder in MANUAL_FOLDERS]

    # An interrupted build starts again, so dpkg need not wait for the disk after each file.
    # Debian's official images have this setting too.
    lines.append("force-unsafe-io")
    return "\n".join(lines) + "\n"


def _empty_folder(folder: Path) -> None:
    if not folder.is_dir():
        return

    for entry in folder.iterdir():
        if entry.is_dir() and not entry.is_symlink():
            shutil.rmtree(entry)
        else:
            entry.unlink()
