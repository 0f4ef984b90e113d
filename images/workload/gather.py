"""Copies Python, its standard library, a shell and their shared libraries into a folder, for an
image of 50 MB instead of 150.

The size matters because each app node unpacks the image before its first pod starts. This works
with the official Python image and with Debian's Python.
"""

import shutil
import subprocess
import sys
import sysconfig
from pathlib import Path

EXCLUDED = (
    "__pycache__",
    "config-3*",
    "dist-packages",
    "ensurepip",
    "idlelib",
    "lib2to3",
    "pydoc_data",
    "site-packages",
    "sqlite3",
    "test",
    "tkinter",
)
"""The programs do not import these parts of the standard library, or the build generates them
again.
"""

SYSTEM_FILES = ("/etc/ld.so.cache", "/etc/nsswitch.conf")
"""These files configure the search for libraries and host names."""

DEBUG_TOOLS = ("/bin/sh", "/bin/cat", "/bin/ls")
"""These programs make `kubectl exec` usable."""


def copy(file: Path, root: Path) -> None:
    """Copy a file to the same path below `root`, following symbolic links."""
    place = root / file.relative_to("/")
    place.parent.mkdir(parents=True, exist_ok=True)
    shutil.copy2(file, place)


def shared_libraries(program: Path) -> list[Path]:
    """Return the libraries that a program or a library is linked with."""
    listed = subprocess.run(
        ["ldd", str(program)], capture_output=True, text=True, check=True
    ).stdout
    return [Path(word) for word in listed.split() if word.startswith("/")]


def main() -> None:
    """Copy everything to the folder that the first argument names."""
    root, library = Path(sys.argv[1]), Path(sysconfig.get_path("stdlib"))
    shutil.copytree(
        library, root / library.relative_to("/"), ignore=shutil.ignore_patterns(*EXCLUDED)
    )
    python = Path(sys.executable).resolve()
    linked = [python, *map(Path, DEBUG_TOOLS), *(root / library.relative_to("/")).rglob("*.so")]
    for file in {
        python,
        *map(Path, DEBUG_TOOLS + SYSTEM_FILES),
        *(one for program in linked for one in shared_libraries(program)),
    }:
        copy(file, root)
    (root / python.parent.relative_to("/") / "python3").symlink_to(python.name)
    (root / "tmp").mkdir(mode=0o1777)


if __name__ == "__main__":
    main()
