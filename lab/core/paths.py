"""Locates the three folders in which the lab keeps its files.

* The *state folder* has what a running cluster needs: the ledger, the lock, secrets and counters.
  `lab down` removes it.
* The *cache* has downloads, builds and the images of the lab's own Docker daemon. It is kept.
* The *project* has manifests/, images/ and kind-config.yaml. It is part of the installation.
"""

import json
import os
import sys
from importlib.metadata import distribution
from importlib.util import find_spec
from pathlib import Path

from lab.core.errors import Command

STATE = Path("/var/tmp/cascade-lab")
"""The state folder is fixed, because a machine has only one lab. It is in /var/tmp, which survives
a reboot as open faults do."""

FAULT_LEDGER_FILE = STATE / "ledger.jsonl"
LOCK = STATE / "run.lock"
KUBECONFIG = STATE / "kubeconfig"

VAULT_KEYS = STATE / "vault.json"
"""The file holds Vault's unseal key, root token and deployer credentials, with mode 0600."""

CLUSTER_GROUP_MARKER = STATE / "cluster-group"
"""A run with several clusters creates this file before its first cluster, and removes it after the
last one is gone."""

CLUSTER_STAMP = STATE / "whole"
"""After a complete start, this file records the nodes' configuration, container ids and start
times. A cluster that does not match it is incomplete, restarted or outdated."""

PACKAGED_PROJECT_DIR = Path(__file__).resolve().parents[1] / "project"
"""An installed package has a copy of the project here (pyproject.toml). A checkout has none."""


def cache() -> Path:
    """Return the cache folder: `CASCADE_LAB_CACHE`, or else `~/.cache/cascade-lab` (XDG)."""
    chosen_cache = os.environ.get("CASCADE_LAB_CACHE")
    if chosen_cache:
        return expand_user(chosen_cache)

    cache_home = os.environ.get("XDG_CACHE_HOME") or "~/.cache"
    return expand_user(cache_home) / "cascade-lab"


def contexts_dir() -> Path:
    """Return the folder that has a state folder for each existing cluster that runs the lab."""
    return cache() / "contexts"


def project() -> Path:
    """Return the root of the checkout, or the copy of it in an installed package."""
    if PACKAGED_PROJECT_DIR.is_dir():
        return PACKAGED_PROJECT_DIR
    return PACKAGED_PROJECT_DIR.parents[1]


def expand_user(path: str | Path) -> Path:
    """Expand a leading `~` in a path from the user.

    Shells do not expand it in `--out=~/x`, and CI systems do not expand it in variables.
    """
    path = Path(path)
    starts_at_home = path.parts[:1] == ("~",)
    return path.expanduser() if starts_at_home else path


def resolve_in_project(path: str) -> Path:
    """Look for `path` in the current folder, and then in the project.

    So the lab's own manifests can be named from any folder.
    """
    in_current_folder = Path(path).expanduser()
    if in_current_folder.exists():
        return in_current_folder

    in_project = project() / path
    return in_project if in_project.exists() else in_current_folder


def package_install_command(uv_option: str, package: str) -> str:
    """Return the command that adds an optional package, in the way that the lab was installed.

    In a checkout, `uv_option` selects the package's extra or dependency group.
    """
    is_checkout = not PACKAGED_PROJECT_DIR.is_dir()
    if is_checkout:
        return Command(f"cd {project()} && scripts/bootstrap {cache()} --inexact {uv_option}")

    # A package that pip adds to a uv tool is lost, because `uv tool install` recreates the tool.
    is_uv_tool = (Path(sys.prefix) / "uv-receipt.toml").exists()
    if is_uv_tool:
        return Command(f"uv tool install --with {package} {_installation_source()}")

    if find_spec("pip"):
        return Command(f"{sys.executable} -m pip install {package}")
    return Command(f"uv pip install --python {sys.executable} {package}")


def _installation_source() -> str:
    """Return the URL that the lab was installed from, or else the name of its package."""
    origin = distribution("cascade-lab").read_text("direct_url.json") or "{}"
    return str(json.loads(origin).get("url", "cascade-lab"))
