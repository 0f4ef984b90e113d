"""Makes patches for inputs in the current folder, and applies them with the real git."""

import os
import subprocess
from pathlib import Path

from lab.adapters.kubeconfig import kubectl
from lab.deployments.inputs.sources.detect import read_input
from lab.experiments.shipper import ShipperInput
from lab.shippers.fixes.config import read_config
from lab.shippers.fixes.patches.patch import make_patch
from tests.support.shipper_inputs import HELM

PROGRAMS = {"helm": lambda: HELM, "kubectl": kubectl}


def git(folder, *words, stdin=b""):
    env = {"PATH": os.environ["PATH"], "GIT_CONFIG_GLOBAL": os.devnull, "GIT_CONFIG_NOSYSTEM": "1"}
    result = subprocess.run(
        ["git", *words],
        cwd=folder,
        input=stdin,
        capture_output=True,
        env=env,
        timeout=30,
        check=False,
    )
    assert result.returncode == 0, result.stderr.decode(errors="replace")


def snapshot(folder):
    """Return the content of each file below a folder."""
    files = (
        path for path in Path(folder).rglob("*") if path.is_file() and ".git" not in path.parts
    )
    return {path.relative_to(folder).as_posix(): path.read_bytes() for path in files}


def patch_of(path, edits, **options):
    """Make a patch, and check that this has changed no file."""
    before = snapshot(Path.cwd())
    patch = make_patch(ShipperInput(path=path, **options), edits, **PROGRAMS)
    assert snapshot(Path.cwd()) == before
    return patch


def git_apply(patch):
    """Apply a patch, and check that git writes the same bytes as `write_patch` would."""
    git(patch.folder, "apply", stdin=patch.diff)
    assert [file.path.read_bytes() for file in patch.files] == [file.new for file in patch.files]


def config_of(path, **options):
    source = ShipperInput(path=path, **options)
    return read_config(read_input(source, **PROGRAMS), source)


def changed_names(patch):
    return [file.path.relative_to(patch.folder).as_posix() for file in patch.files]


def lines_of(patch, sign):
    """Return the added or the removed lines, without their indentation."""
    return [
        line[1:].strip()
        for line in patch.shown_diff().splitlines()
        if line.startswith(sign) and not line.startswith(sign * 3 + " ")
    ]
