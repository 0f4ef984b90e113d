"""Tests the machine's counters and settings. The route is tested in a separate network namespace."""

import os
import subprocess
import sys

import psutil
import pytest

from lab.agent.machine import cpu_seconds, raise_inotify_limit, set_blackhole_route, set_niceness
from lab.core.paths import project

ALONE = ["unshare", "--user", "--map-root-user", "--net"]
ROUTE = """
from agent import machine
from agent.machine import set_blackhole_route, has_blackhole
for present in (True, True, False, False):
    set_blackhole_route("198.18.0.0/15", present=present)
    print(has_blackhole("198.18.0.0/15"), has_blackhole("198.20.0.0/15"))
machine._PROTO_STATIC = 3  # Released versions created routes with this protocol.
set_blackhole_route("198.18.0.0/15", present=True)
machine._PROTO_STATIC = 4
set_blackhole_route("198.18.0.0/15", present=False)
print(has_blackhole("198.18.0.0/15"), False)
"""


def test_cpu_time_is_idle_stolen_or_used():
    found = cpu_seconds()
    assert 0 < found.idle_s + found.stolen_s <= found.all_s
    assert raise_inotify_limit() > 0


def test_the_priority_of_another_process_is_set_until_it_has_ended():
    with subprocess.Popen([sys.executable, "-c", "input()"], stdin=subprocess.PIPE) as child:
        started_s = psutil.Process(child.pid).create_time()
        set_niceness(child.pid, started_s - 60, 18)  # A process on another machine may have the same pid.
        assert os.getpriority(os.PRIO_PROCESS, child.pid) == os.getpriority(os.PRIO_PROCESS, 0)
        set_niceness(child.pid, started_s, 19)
        assert os.getpriority(os.PRIO_PROCESS, child.pid) == 19
        child.communicate(b"\n")
    set_niceness(child.pid, started_s, 19)


def test_no_route_outside_of_the_lab_s_range_is_touched():
    for present in (True, False):
        with pytest.raises(ValueError, match="not in the lab's range"):
            set_blackhole_route("0.0.0.0/0", present=present)


@pytest.mark.slow
@pytest.mark.skipif(subprocess.run([*ALONE, "true"], check=False, capture_output=True).returncode != 0, reason="no user namespaces here")
def test_a_blackhole_route_is_added_and_removed_once():
    env = {"PYTHONPATH": str(project() / "lab"), "PATH": os.environ["PATH"]}
    ran = subprocess.run([*ALONE, sys.executable, "-S", "-c", ROUTE], env=env, capture_output=True, text=True, check=False)
    assert (ran.stdout.splitlines(), ran.stderr) == (["True False"] * 2 + ["False False"] * 3, "")
