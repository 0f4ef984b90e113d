"""Tests on the cluster that the scenarios of a shipper test happen, and that a killed test leaves none of its faults."""

import subprocess

import pytest

from lab.clusters.kind.cluster import open_clusters
from lab.faults.cut_off_node import CHAIN
from lab.faults.line_writers import ORDERS_FOLDER, WRITER_LABEL, WRITER_NAME
from lab.shippers.scorecard.history import read_shipper_test
from tests.cluster.command import LAB, docker, lab, wait_for

pytestmark = pytest.mark.cluster


def active_faults():
    """Ask Kafka, the nodes and the API server for what the scenarios change."""
    cluster = open_clusters()[0]
    script = f"iptables -w -S | grep -o {CHAIN.name}; ls -d {ORDERS_FOLDER} 2>/dev/null; true"
    on_nodes = {
        word
        for node in cluster.app_nodes
        for word in docker("exec", node, "sh", "-c", script).split()
    }
    writers = {WRITER_NAME} if cluster.kube().pods(f"{WRITER_LABEL}={WRITER_NAME}") else set()
    return on_nodes | writers | (set() if cluster.broker_answers(2.0) else {"Kafka away"})


@pytest.mark.long
@pytest.mark.parametrize(
    ("scenario", "label", "fault"),
    [("backlog", "Kafka away", "Kafka away"), ("refused", "Refused", CHAIN.name)],
)
def test_faults_of_a_test_that_is_killed_in_the_outage_are_healed_without_a_command(
    up, tmp_path, scenario, label, fault
):
    up()
    history = tmp_path / "run" / "history.jsonl"
    with subprocess.Popen(
        [*LAB, "shipper", "test", "syslog-ng", "--scenario", scenario, "--out", tmp_path / "run"]
    ) as process:
        try:
            wait_for(
                lambda: (
                    process.poll() is not None
                    or (history.exists() and f'"{label}"' in history.read_text())
                ),
                900,
            )
            assert active_faults() == {ORDERS_FOLDER, WRITER_NAME, fault}
        finally:
            process.kill()
    wait_for(lambda: not active_faults(), 120)
    healed = lab("heal")
    assert healed.code == 0, healed.text


@pytest.mark.long
def test_quick_scenarios_are_proven_and_find_the_lines_that_a_kill_costs(up, tmp_path):
    up()
    answer = lab("shipper", "test", "syslog-ng", "--quick", "--out", str(tmp_path / "run"))
    assert answer.code == 1, answer.text
    outcomes = {
        name: result.shippers["syslog-ng"]
        for name, result in read_shipper_test(tmp_path / "run").results.items()
    }
    assert [outcome.proof.happened for outcome in outcomes.values()] == [True] * 4
    assert (outcomes["control"].count.missing, outcomes["kill-in-outage"].count.lost > 0) == (
        0,
        True,
    )
