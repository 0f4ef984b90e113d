"""The lab's folders: a cache, which is kept, and a state folder, which `lab down` removes.

The cache has downloads, builds and the images of the lab's own engine. The state folder has what a running cluster needs: ledger, lock,
secrets, counters.
"""

import json
import os
import sys
from importlib.metadata import distribution
from importlib.util import find_spec
from pathlib import Path

STATE = Path("/var/tmp/cascade-lab")
"""Fixed, as there is one lab per machine. /var/tmp survives a reboot, like open faults."""

LEDGER = STATE / "ledger.jsonl"
LOCK = STATE / "run.lock"
KUBECONFIG = STATE / "kubeconfig"
VAULT_KEYS = STATE / "vault.json"
"""Vault's unseal key, root token and deployer credentials; mode 0600."""
CLUSTER_STAMP = STATE / "whole"
"""Records the nodes after a complete bring-up: configuration, container ids and start times. If it does not match, the cluster is
incomplete, restarted or outdated."""


def cache() -> Path:
    """The cache folder: `CASCADE_LAB_CACHE`, else `~/.cache/cascade-lab` (XDG)."""
    chosen = os.environ.get("CASCADE_LAB_CACHE")
    return given(chosen) if chosen else given(os.environ.get("XDG_CACHE_HOME") or "~/.cache") / "cascade-lab"


def contexts() -> Path:
    """Has a state folder for each cluster of a team on which the lab is."""
    return cache() / "contexts"


INSTALLED = Path(__file__).resolve().parents[1] / "project"
"""Exists only in an installed package (pyproject.toml)."""


def given(path: str | Path) -> Path:
    """Expand `~` in a path from the user; shells do not do it in `--out=~/x`, nor CI files in variables."""
    return Path(path).expanduser() if Path(path).parts[:1] == ("~",) else Path(path)


def project() -> Path:
    """The folder that holds manifests/, images/ and kind-config.yaml: the checkout, or its copy in an installed package."""
    return INSTALLED if INSTALLED.is_dir() else INSTALLED.parents[1]


def in_project(place: str) -> Path:
    """`place` relative to the current folder, or if it does not exist, to the project. So the lab's manifests work from any folder."""
    here = Path(place).expanduser()
    return here if here.exists() or not (project() / place).exists() else project() / place


def add_packages(which: str, package: str) -> str:
    """The command that installs an optional package for the lab. In a checkout this is `which`, an extra or group of the locked
    packages.
    """
    if not INSTALLED.is_dir():
        return f"cd {project()} && {cache() / 'tools' / 'bin' / 'uv'} sync --frozen --inexact {which}"
    if (Path(sys.prefix) / "uv-receipt.toml").exists():  # uv makes this environment anew with the next `uv tool install`
        source = json.loads(distribution("cascade-lab").read_text("direct_url.json") or "{}").get("url", "cascade-lab")
        return f"uv tool install --with {package} {source}"
    pip = f"{sys.executable} -m pip install" if find_spec("pip") else f"uv pip install --python {sys.executable}"
    return f"{pip} {package}"
