"""Locates the lab's folders: a cache, which is kept, and a state folder, which `lab down` removes.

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
"""This path is fixed because there is one lab per machine. /var/tmp survives a reboot, as open faults do."""

FAULT_LEDGER_FILE = STATE / "ledger.jsonl"
LOCK = STATE / "run.lock"
KUBECONFIG = STATE / "kubeconfig"
VAULT_KEYS = STATE / "vault.json"
"""This file holds Vault's unseal key, root token and deployer credentials, with mode 0600."""
CLUSTER_GROUP_MARKER = STATE / "cluster-group"
"""This file exists from before the first cluster of a run with several clusters is created until the last one is removed."""
CLUSTER_STAMP = STATE / "whole"
"""This file records the nodes' configuration, container ids and start times after a complete bring-up. If it does not match, the cluster
is incomplete, restarted or outdated."""


def cache() -> Path:
    """Return the cache folder: `CASCADE_LAB_CACHE`, or else `~/.cache/cascade-lab` (XDG)."""
    chosen = os.environ.get("CASCADE_LAB_CACHE")
    return expand_user(chosen) if chosen else expand_user(os.environ.get("XDG_CACHE_HOME") or "~/.cache") / "cascade-lab"


def contexts_dir() -> Path:
    """Return the folder that has a state folder for each existing cluster on which the lab is installed."""
    return cache() / "contexts"


PACKAGED_PROJECT_DIR = Path(__file__).resolve().parents[1] / "project"
"""This folder exists only in an installed package (pyproject.toml)."""


def expand_user(path: str | Path) -> Path:
    """Expand `~` in a path from the user; shells do not do it in `--out=~/x`, nor CI files in variables."""
    return Path(path).expanduser() if Path(path).parts[:1] == ("~",) else Path(path)


def project() -> Path:
    """Return the folder with manifests/, images/ and kind-config.yaml: the checkout, or its copy in an installed package."""
    return PACKAGED_PROJECT_DIR if PACKAGED_PROJECT_DIR.is_dir() else PACKAGED_PROJECT_DIR.parents[1]


def resolve_in_project(path: str) -> Path:
    """Resolve `path` against the current folder, or else against the project, so that the lab's manifests work from any folder."""
    local = Path(path).expanduser()
    return local if local.exists() or not (project() / path).exists() else project() / path


def package_install_command(uv_option: str, package: str) -> str:
    """Return the command that installs an optional package. In a checkout, `uv_option` selects its extra or group."""
    if not PACKAGED_PROJECT_DIR.is_dir():
        return f"cd {project()} && scripts/bootstrap {cache()} --inexact {uv_option}"
    if (Path(sys.prefix) / "uv-receipt.toml").exists():  # The next `uv tool install` recreates this environment.
        source = json.loads(distribution("cascade-lab").read_text("direct_url.json") or "{}").get("url", "cascade-lab")
        return f"uv tool install --with {package} {source}"
    pip = f"{sys.executable} -m pip install" if find_spec("pip") else f"uv pip install --python {sys.executable}"
    return f"{pip} {package}"
