"""Tests that `lab run --dry-run` prints what would be done and undone, and changes nothing."""

import json
from pathlib import Path

import pytest

from lab.backends.kind import dry_run
from lab.core import paths
from lab.experiments.load import load_experiment
from lab.faults.table import FAULTS
from lab.platform import gossip_key
from lab.platform.cluster import PlatformCluster
from tests.support.command_line import Lab


def planned(name: str, *changes: str) -> list[str]:
    return list(dry_run.plan_lines(load_experiment(name, changes)))


def test_phases_and_faults_come_in_order_with_their_times_and_their_undo() -> None:
    lines = planned("log-burst")
    start = lines.index("40 s: phase outage")
    assert lines[start + 1 : start + 5] == [
        "40 s: inject pause-broker, which affects at most the one broker, and all its clients",
        "    undone by the node agent at 110 s at the latest",
        '    {"order": "send_signal", "nodes": ["cascade-lab-worker"], "program": "java", "number": 18}',
        "80 s: heal pause-broker",
    ]


def test_the_plan_names_the_pods_and_the_caps() -> None:
    capped, free = (
        " ".join(planned("baseline", "workload.pods=7", change))
        for change in ("shape.cap_multiple=3", "shape.capped=false")
    )
    assert (
        "run 7 pods (workload.pods); the CPU of each app node is capped at 3 times its steady use"
        in capped
    )
    assert "each app node is not capped" in free


def test_the_plan_does_not_read_the_keys_of_a_running_lab(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(PlatformCluster, "state", tmp_path)
    (tmp_path / paths.VAULT_KEYS.name).mkdir()  # Not even root can read this as a file.
    assert "80 s: heal pause-broker" in planned("log-burst")


@pytest.mark.slow
@pytest.mark.parametrize("fault", FAULTS)
def test_every_fault_says_how_it_is_undone(fault: str) -> None:
    needed = {
        "churn-pods": {"pods_low": 5, "pods_high": 10},
        "slow-network": {"path": "clients-to-kafka", "delay_ms": 100},
    }.get(fault, {})
    lines = planned(
        "log-burst", f"faults={json.dumps([{'fault': fault, 'heal_at_s': 40, **needed}])}"
    )
    (number,) = [number for number, line in enumerate(lines) if "undone by the node agent" in line]
    assert json.loads(lines[number + 1])["order"] in {"send_signal", "end_loop", "run", "write"}


@pytest.mark.slow
def test_a_dry_run_names_the_overlays_images_and_creates_no_key(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(gossip_key, "KEYS_DIR", tmp_path / "secrets")
    lines = planned(
        "gossip-cure", "consul.version=1.2.3", "consul.encryption=on", "vault.storage=raft"
    )
    assert (
        "image cascade-lab/vault:1.4.3: built by the lab if it is missing; loaded into the core nodes that lack it"
        in lines
    )
    assert "image cascade-lab/workload:1: part of the lab's node images" in lines
    assert [line for line in lines if '"newTag": "1.2.3"' in line]
    assert [line for line in lines if "60 s after the steady phase: new-gossip-key" in line]
    assert not [line for line in lines if "probe kafka" in line]
    assert not (tmp_path / "secrets").exists()


def test_a_dry_run_writes_nothing_and_needs_no_cluster(
    lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/no-engine")
    before = {path: path.stat().st_mtime_ns for path in tmp_path.rglob("*")}
    answer = lab("run", "shared-gossip", "--dry-run", "--out", "here-it-would-be")
    assert (answer.code, "create 1 neighbour cluster" in answer.text) == (0, True)
    assert {path: path.stat().st_mtime_ns for path in tmp_path.rglob("*")} == before


def test_the_steps_that_the_experiment_needs_are_printed_in_order() -> None:
    steps = {
        name: [line for line in planned(name) if line.startswith("step ")]
        for name in ("cascade", "log-loss", "small-clusters")
    }
    assert steps["cascade"][-1].endswith(": run each app node on one core")
    assert steps["log-loss"][-1].endswith("and start the pods")
    assert steps["small-clusters"][0] == "step 1: create the clusters in place of the lab's"


@pytest.mark.parametrize(
    ("fault", "changes", "reach"),
    [
        ("kill-agents, share: 0.1", [], "5 of the workload's 10 Consul agents"),
        ("kill-agents, share: 0.001", [], "5 of the workload's 10 Consul agents"),
        ("kill-agents, share: 0.5", ["workload.pods=3"], "3 of the workload's 3 Consul agents"),
        (
            "pause-agents, share: 0.5",
            ["workload.pods=12", "workload.agents_per_pod=3"],
            "19 of the workload's 36 Consul agents",
        ),
        ("kill-pod, pods: 30", [], "all 10 pods of the app,"),
        ("kill-pod, pods: 9, every_s: 20", [], "9 pods of the app every 20 s,"),
        ("stress-node, nodes: 9", [], "all 5 app nodes"),
        ("stress-node, nodes: 2", [], "the first 2 app nodes"),
        ("stress-node", [], "the first app node,"),
        ("partition-broker, loss_ratio: 0.005", [], "0.5 % of the packets"),
    ],
)
def test_the_plan_gives_the_true_reach_of_a_fault(
    fault: str, changes: list[str], reach: str
) -> None:
    assert f"affects at most {reach}" in "\n".join(
        planned("log-burst", f"faults=[{{fault: {fault}}}]", *changes)
    )


def test_the_plan_shows_each_kill_once_and_no_heal(lab: Lab) -> None:
    kills = "faults=[{fault: kill-consul-leader}, {fault: kill-consul-leader, inject_at_s: 20}]"
    text = lab("run", "log-burst", "--dry-run", "--set", kills).text
    assert (
        text.count("inject kill-consul-leader once"),
        "heal kill" in text,
        "undone" in text,
    ) == (2, False, False)


def test_the_plan_and_the_validation_warn_of_a_stop_within_the_grace_period(
    lab: Lab, tmp_path: Path
) -> None:
    file = tmp_path / "reboot.yaml"
    file.write_text(
        "{name: reboot, title: t, hypothesis: h, outage_s: 9, faults: [{fault: stop-node}], expected: {verdict: held}}"
    )
    for answer in (lab("run", str(file), "--dry-run"), lab("experiments", "validate", str(file))):
        assert (answer.code, "shape.node_grace_period_s" in answer.text) == (0, True)


@pytest.mark.parametrize(
    ("fault", "amounts"),
    [
        (
            "slow-network, path: clients-to-consul, delay_ms: 80, loss_ratio: 1",
            "delay_ms: 80 ms, jitter_ms: 0 ms, loss_ratio: 100 %",
        ),
        (
            "slow-network, path: clients-to-kafka, delay_ms: 2s, jitter_ms: 5",
            "delay_ms: 2000 ms, jitter_ms: 5 ms, loss_ratio: 0 %",
        ),
        ("pause-agents, share: 0.005, away_s: 7", "share: 0.5 %, away_s: 7 s, back_s: 4 s"),
    ],
)
def test_the_plan_gives_the_times_and_shares_of_a_fault_with_units(
    fault: str, amounts: str
) -> None:
    assert f"    with {amounts}" in planned("log-burst", f"faults=[{{fault: {fault}}}]")
