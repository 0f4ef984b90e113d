"""Tests `cascade` on cgroup v2, on a host where the other tests run on version 1."""

import os
import subprocess
import sys

import pytest

from lab.report.folder import read_header
from tests.cluster import cgroup2
from tests.cluster.command import lab, stored_settings, verdict
from tests.cluster.cpu_limits import CASCADE_WEIGHTS

pytestmark = [pytest.mark.cluster, pytest.mark.long]
LAB = f"{sys.executable} -m lab.cli"


def test_the_cascade_happens_on_cgroup_2(tmp_path, before):
    if os.geteuid() != 0:
        pytest.skip("mounting control groups takes root")
    assert lab("down").code == 0
    runs = [
        tmp_path / "run",
        tmp_path / "again",
    ]  # Only a run with the verdict unknown is repeated.
    first, second = (f"{LAB} run cascade --out {run}" for run in runs)
    cascades = f'{first} || (grep -q \'"verdict": "unknown"\' {runs[0]}/verdict.json && {second})'
    try:
        code = cgroup2.run(["sh", "-c", f"{cascades}; code=$?; {LAB} down; exit $code"])
    except cgroup2.UnsupportedHost as why:
        pytest.skip(str(why))
    run = runs[1] if runs[1].exists() else runs[0]
    assert code == 0, verdict(run)["reasons"]
    assert read_header(run)["host"]["cgroup"] == "v2"
    assert stored_settings(run)["cpu_weights"] == CASCADE_WEIGHTS
    assert subprocess.run(["mountpoint", "-q", "/sys/fs/cgroup/cpu"], check=False).returncode == 0
