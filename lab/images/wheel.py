"""Installs a Python package that only one step needs into an environment of its own."""

import sys
from importlib.util import find_spec
from pathlib import Path

from lab.adapters import shell
from lab.adapters.pip_and_uv import network_variables
from lab.core.errors import Unavailable
from lab.core.paths import cache

INSTALL_TIMEOUT_S = 900.0
"""This allows for 60 MB at 0.6 Mbit/s."""


def install_into_venv(requirement: str, venv: Path) -> None:
    """Create the virtual environment `venv`, and install the package into it.

    The environment gets no pip, which would require Debian's python3-venv. The lab's own pip, or else uv, installs the package.

    Raises:
        Unavailable: neither pip nor uv is available.
    """
    shell.run([sys.executable, "-m", "venv", "--without-pip", str(venv)], timeout_s=120)
    python = str(venv / "bin" / "python")
    if find_spec("pip"):
        installer = [sys.executable, "-m", "pip", "--python", python, "install", "--disable-pip-version-check"]
    elif uv := shell.which("uv") or next((cache() / "tools" / "bin").glob("uv"), None):
        installer = [str(uv), "pip", "install", "--python", python]
    else:
        raise Unavailable(f"install {requirement}", "this Python has no pip, and there is no uv", f"{sys.executable} -m ensurepip")
    network = network_variables(cache() / "tools")
    shell.run([*installer, "--quiet", requirement], timeout_s=INSTALL_TIMEOUT_S, env=network)
