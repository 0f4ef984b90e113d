"""Tests the machine's counters and settings. The route is tested in a separate network namespace."""

import os
import subprocess
import sys

import psutil
import pytest

from lab.agent.machine import MachineCpu, cpu_seconds, raise_inotify_limit
from lab.agent.processes import is_process
from lab.agent.routes import set_blackhole_route
from lab.core.paths import project

ALONE = ["unshare", "--user", "--map-root-user", "--net"]
ROUTE = """
from agent import routes
from agent.routes import set_blackhole_route, has_blackhole
for present in (True, True, False, False):
    set_blackhole_route("198.18.0.0/15", present=present)
    print(has_blackhole("198.18.0.0/15"), has_blackhole("198.20.0.0/15"))
routes._PROTO_STATIC = 3  # Released versions created routes with this protocol.
set_blackhole_route("198.18.0.0/15", present=True)
routes._PROTO_STATIC = 4
set_blackhole_route("198.18.0.0/15", present=False)
print(has_blackhole("198.18.0.0/15"), False)
"""


def test_cpu_time_is_idle_stolen_or_used():
    found = cpu_seconds()
    assert 0 < found.idle_s + found.stolen_s <= found.all_s
    assert raise_inotify_limit() > 0


def test_a_process_is_recognized_by_its_pid_and_its_start_time():
    started_s = psutil.Process().create_time()
    assert is_process(os.getpid(), started_s)
    assert not is_process(os.getpid(), started_s - 60), (
        "a process on another machine may have the same pid"
    )


@pytest.mark.parametrize(
    ("idle_s", "lab_s", "stolen_s", "spare"),
    [
        (5, None, 0, 0.5),
        (0, None, 0, 0),
        (0, 3, 0, 0.55),
        (0, 3, 2, 0.35),
        (0, 9.5, 0, 0),
        (6.5, 3, 0, 0.65),
    ],
)
def test_the_cpu_of_other_work_is_spare_if_the_lab_can_take_it(idle_s, lab_s, stolen_s, spare):
    assert MachineCpu(idle_s, stolen_s, 10, lab_s).spare_share_since(
        MachineCpu(0, 0, 0, 0)
    ) == pytest.approx(spare)


def test_no_route_outside_of_the_lab_s_range_is_touched():
    for present in (True, False):
        with pytest.raises(ValueError, match="not in the lab's range"):
            set_blackhole_route("0.0.0.0/0", present=present)


@pytest.mark.slow
@pytest.mark.skipif(
    subprocess.run([*ALONE, "true"], check=False, capture_output=True).returncode != 0,
    reason="no user namespaces here",
)
def test_a_blackhole_route_is_added_and_removed_once():
    env = {"PYTHONPATH": str(project() / "lab"), "PATH": os.environ["PATH"]}
    ran = subprocess.run(
        [*ALONE, sys.executable, "-S", "-c", ROUTE],
        env=env,
        capture_output=True,
        text=True,
        check=False,
    )
    assert (ran.stdout.splitlines(), ran.stderr) == (["True False"] * 2 + ["False False"] * 3, "")
