"""Slows down paths and kills a pod on the real lab. The checks are lower bounds, which a slow host cannot break."""

from statistics import median

import pytest

from lab.adapters import shell
from lab.clusters.kind.cluster import open_main
from lab.history.history import HISTORY_FILE, History
from lab.report.run.failover import find_failovers
from tests.cluster.background import running_small
from tests.cluster.command import CLEAN, docker, kafka_answers, status, wait_for

pytestmark = pytest.mark.cluster

DELAY_MS = 200
PARTITION = "{fault: slow-network, path: clients-to-kafka, loss_ratio: 100 %, inject_at_s: START}"


def test_two_paths_are_slow_at_once_a_killed_pod_is_replaced_and_a_killed_run_leaves_no_rule(
    tmp_path, up
):
    up()
    paths = {"clients-to-kafka": "kafka_answer_ms", "between-consul-servers": "consul_write_ms"}
    slow = [
        f"{{fault: slow-network, path: {path}, delay_ms: {DELAY_MS} ms, heal_at_s: 10}}"
        for path in paths
    ]
    faults = ", ".join(
        [*slow, "{fault: kill-pod, heal_at_s: 10}", PARTITION.replace("START", "10")]
    )
    with running_small(tmp_path, "outage_s=900", f"faults=[{faults}]") as run:
        run.await_event("fault", change="witnessed", number=3)
        assert not kafka_answers()
        assert "NFQUEUE" in _rules()
        wait_for(lambda: run.events("pod", change="running", reason=""))
    wait_for(kafka_answers)
    wait_for(lambda: status() == CLEAN)
    assert "NFQUEUE" not in _rules()
    wait_for(lambda: not _holders())

    history = History.read(run.folder / HISTORY_FILE)
    by_number = {
        fault.number: fault for fault in history.faults
    }  # Faults that are due together open in any order.
    for number, series in enumerate(paths.values()):
        fault = by_number[number]
        during = [
            one.value
            for one in history.samples(series)
            if fault.injected_s < one.at_s < fault.healed_s - 1 and one.value
        ]
        assert median(during) >= DELAY_MS, series
        assert fault.measured["delay_ms"] >= DELAY_MS
        assert fault.measured["held"] > fault.measured["not_held"] == 0
    (failover,) = find_failovers(history, history.end_s)
    assert failover.sentences.startswith("1 pod was killed, and its replacement was Ready after")


@pytest.mark.long
def test_packets_flow_again_when_the_agent_dies_although_the_rules_remain(tmp_path, up):
    up()
    with running_small(
        tmp_path, "outage_s=900", f"faults=[{PARTITION.replace('START', '0')}]"
    ) as run:
        run.await_event("fault", change="witnessed")
        assert not kafka_answers()
        (holder,) = _holders()
        agent = shell.run_unchecked(["ps", "-o", "ppid=", "-p", holder], timeout_s=10).out.strip()
        shell.run_unchecked(["kill", "-KILL", agent], timeout_s=10)
        wait_for(kafka_answers, 10)
        assert not _holders()
        assert "NFQUEUE" in _rules()
    wait_for(lambda: status() == CLEAN)
    assert "NFQUEUE" not in _rules()


def _rules():
    return docker("exec", open_main().core, "iptables", "-w", "-t", "mangle", "-S")


def _holders():
    return shell.run_unchecked(
        ["pgrep", "-f", "lab-agent-.*/packet_queue.py"], timeout_s=10
    ).out.split()
