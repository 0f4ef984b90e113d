"""Identifies the code that made a run."""

import hashlib
import json
from functools import cache
from importlib.metadata import distribution, version
from pathlib import Path

from lab.adapters import shell
from lab.core import paths
from lab.core.errors import LabError


def git_state() -> dict[str, object]:
    """Return the commit, and whether the checkout has changes.

    An installed package has a commit only if it was installed from git.
    """
    if paths.PACKAGED_PROJECT_DIR.is_dir():
        noted = json.loads(distribution("cascade-lab").read_text("direct_url.json") or "{}").get("vcs_info")
        return {"commit": noted["commit_id"], "dirty": False} if noted else {}
    try:
        commit = shell.run(["git", "-C", str(paths.project()), "rev-parse", "HEAD"], timeout_s=10).strip()
        dirty = bool(shell.run(["git", "-C", str(paths.project()), "status", "--porcelain"], timeout_s=10).strip())
    except LabError:
        return {}
    return {"commit": commit, "dirty": dirty}


@cache
def code_digest() -> str:
    """Return a digest of all that determines a simulated history: the lab's sources and the versions of NumPy and Numba."""
    digest = hashlib.sha256(f"numpy {version('numpy')} numba {version('numba')}".encode())
    root = Path(__file__).parents[1]
    for source in sorted(root.rglob("*.py")):
        if not source.is_relative_to(paths.PACKAGED_PROJECT_DIR):
            digest.update(f"{source.relative_to(root)} ".encode() + source.read_bytes())
    return digest.hexdigest()[:16]
