"""Identifies the code that makes a run.

A history's header has the git commit, so that a reader can repeat the run. A simulation's job has a
digest of the code, so that a worker on another machine can check that it would compute the same.
"""

import hashlib
import json
from functools import cache
from importlib.metadata import distribution, version
from pathlib import Path

from lab.adapters import shell
from lab.core import paths
from lab.core.errors import LabError


def git_state() -> dict[str, object]:
    """Return `{"commit": "...", "dirty": False}`, or `{}` if the commit is not known."""
    is_installed_package = paths.PACKAGED_PROJECT_DIR.is_dir()
    if is_installed_package:
        return _git_state_of_package()

    git = ["git", "-C", str(paths.project())]
    try:
        commit = shell.run([*git, "rev-parse", "HEAD"], timeout_s=10).strip()
        changes = shell.run([*git, "status", "--porcelain"], timeout_s=10).strip()
    except LabError:
        return {}
    return {"commit": commit, "dirty": bool(changes)}


def _git_state_of_package() -> dict[str, object]:
    # The installer notes a commit only if it has installed the package from git.
    origin = json.loads(distribution("cascade-lab").read_text("direct_url.json") or "{}")
    vcs_info = origin.get("vcs_info")
    if not vcs_info:
        return {}
    return {"commit": vcs_info["commit_id"], "dirty": False}


@cache
def code_digest() -> str:
    """Return a digest of what determines a simulated history: the sources, NumPy and Numba."""
    libraries = f"numpy {version('numpy')} numba {version('numba')}"
    digest = hashlib.sha256(libraries.encode())

    package = Path(__file__).parents[1]
    for source in sorted(package.rglob("*.py")):
        # Only an installed package has this folder, and its digest must equal a checkout's.
        if not source.is_relative_to(paths.PACKAGED_PROJECT_DIR):
            digest.update(f"{source.relative_to(package)} ".encode() + source.read_bytes())
    return digest.hexdigest()[:16]
