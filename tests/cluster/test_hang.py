"""Lets all pods of the app hang on the real lab, and requires that the hang counts in full."""

import pytest

from lab.adapters.clock import SystemClock
from lab.clusters.kind.cluster import open_main
from lab.core.nodes import in_parallel
from lab.core.requests import read_requests
from tests.cluster.background import EVENT_TIMEOUT_S, running_small
from tests.cluster.command import CLEAN, docker, status, verdict

pytestmark = [pytest.mark.cluster, pytest.mark.long]

RUN_S = 80
HANG_S = 20
RESTART_S_MAX = 10
"""Requests also fail from the end of the hang until the restarted containers are Ready."""
RATE_PER_S = 10
PODS = 5
SETTINGS = (
    "faults=[]",
    "expected.links=[]",
    f"outage_s={RUN_S / 2:g}",
    f"recovery_s={RUN_S / 2:g}",
    f"workload.pods={PODS}",
    f"workload.requests_per_s={RATE_PER_S}",
    "workload.through=pods",
    "limits=[{name: errors, series: requests_failed_ratio, max: 0.1}]",
)


def signal_the_app(nodes, name):
    """Send a signal to the app's processes in these nodes, and return their number."""
    script = f"""
        for process in /proc/[0-9]*; do
            if grep -qszx 'app[.]py' $process/cmdline; then kill -{name} ${{process#/proc/}} && echo sent; fi
        done
    """
    return sum(
        in_parallel(nodes, lambda node: docker("exec", node, "sh", "-c", script).count("sent"))
    )


def test_a_hang_of_a_quarter_of_the_run_fails_a_quarter_of_the_requests(tmp_path, up):
    """The hang ends with a kill, as after a failed liveness probe. A resumed app would still answer the requests of the last 10 s."""
    up()
    clock = SystemClock()
    with running_small(tmp_path, *SETTINGS) as run:
        run.await_event("phase", phase="outage", state="begin")
        nodes = open_main().app_nodes
        clock.sleep(10)
        try:
            assert signal_the_app(nodes, "STOP") == PODS
            clock.sleep(HANG_S)
        finally:
            signal_the_app(nodes, "KILL")
        run.process.wait(EVENT_TIMEOUT_S)

    found = verdict(run.folder)
    users = found["requests"]["users"]["after_steady"]
    (limit,) = found["limits"]
    timed_out = [
        request
        for request in read_requests(run.folder / "requests.csv")
        if request.failed and (request.latency_ms or 0) > 9000
    ]
    print(  # noqa: T201
        f"{users['failed']} of {users['n']} requests failed, {len(timed_out)} of them by time-out; {limit['reason']}"
    )
    assert users["n"] == pytest.approx(RATE_PER_S * RUN_S, rel=0.03)
    assert len(timed_out) >= 0.9 * RATE_PER_S * (HANG_S - 10)
    assert 0.95 * HANG_S / RUN_S <= limit["value"] <= (HANG_S + RESTART_S_MAX) / RUN_S
    assert limit["status"] == "broken", run.output
    assert status() == CLEAN
