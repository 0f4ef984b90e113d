"""Checks the time and memory that the simulator promises on one core. These tests need an idle machine."""

import resource
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

import numpy as np
import pytest

from lab.sim.constants import Rules
from lab.sim.gossip import script
from lab.sim.gossip.pool import GossipPool, PoolSize
from lab.sim.gossip.thinned import create_pool

TWO_HOURS = {"steady_s": 3515, "outage_s": 40, "flood_s": 45, "recovery_s": 3600}
"""These phases add up to two hours. One phase may last at most an hour."""
SHARED_SERVICE = {
    "workload.pods": 25,
    "workload.services": "shared",
    "workload.watches": 450,
    "workload.requests_per_s": 10,
    "shape.cap_period_s": 0.1,
    "shape.pinned": "false",
    "shape.consul_cap_multiple": 0,
    "shape.node_grace_period_s": 12,
}
"""The time is promised for this platform, which has 8,200 nodes. That of log-burst has 20,500 and takes longer."""


def churned(members: int, seconds: int) -> tuple[GossipPool, float]:
    """Run a pool in which one member of 7,000 is replaced each second. Return it and the CPU seconds that it took."""
    chance, every_ms = np.random.default_rng(1), 7_000_000 // members
    moments = np.arange(1000, 1000 * seconds, every_ms)
    names = members + np.arange(len(moments))
    victims = np.concatenate([chance.permutation(np.arange(3, members)), names])[: len(moments)]
    kills = np.stack(
        [moments, np.full(len(moments), script.KILL), victims, np.zeros(len(moments), np.int64)],
        axis=1,
    )
    starts = np.stack([moments, np.full(len(moments), script.START), names, names % 3], axis=1)
    pool = create_pool(
        PoolSize(members, members + len(moments)),
        Rules(),
        np.random.default_rng(2),
        np.concatenate([kills, starts]),
        observers=[0],
    )
    begin_s = time.process_time()
    pool.run_until(seconds)
    return pool, time.process_time() - begin_s


@pytest.mark.timing
def test_cost_grows_no_faster_than_the_power_1_2_of_the_members(
    record_property: Callable[[str, object], None],
) -> None:
    churned(3000, 2)
    sizes = (5_000, 10_000, 20_000, 41_000)
    costs = [churned(members, 120)[1] for members in sizes]
    exponent = float(np.polyfit(np.log(sizes), np.log(costs), 1)[0])
    record_property("exponent", exponent)
    assert exponent <= 1.2


@pytest.mark.timing
def test_1_000_members_each_exact_take_ten_minutes_in_ten_seconds(
    record_property: Callable[[str, object], None],
) -> None:
    """A member is replaced about every seven seconds."""
    churned(10, 2)
    pool, took_s = churned(1000, 600)
    record_property("took_s", took_s)
    assert type(pool) is GossipPool
    assert took_s <= 10


@pytest.mark.timing
def test_a_cascade_among_41_000_agents_takes_two_hours_in_two_minutes_and_4_gib(
    tmp_path: Path, record_property: Callable[[str, object], None]
) -> None:
    """The time is the user and system CPU of the whole command, including history, verdict and report."""
    options = [
        word
        for name, value in (TWO_HOURS | SHARED_SERVICE).items()
        for word in ("--set", f"{name}={value}")
    ]
    argv = [
        sys.executable,
        "-m",
        "lab.cli",
        "run",
        "log-burst",
        "--world",
        "sim",
        "--set",
        "agents=41000",
        "--verbose",
    ]
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    ran = subprocess.run(
        [*argv, *options, "--out", str(tmp_path / "run")],
        capture_output=True,
        text=True,
        timeout=1800,
        check=False,
    )
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    took_s, peak_gib = (
        used.ru_utime - before.ru_utime + used.ru_stime - before.ru_stime,
        used.ru_maxrss / 2**20,
    )
    record_property("took_s", took_s)
    record_property("peak_gib", peak_gib)
    assert ran.returncode in (0, 1), ran.stderr
    assert "link 10 Does not calm down" in ran.stdout
    assert took_s <= 120
    assert peak_gib <= 4
