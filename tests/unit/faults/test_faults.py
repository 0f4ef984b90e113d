"""Tests that each fault takes effect and can be healed by its run, by another process, or by the node agent alone."""

import re
import shlex
import shutil
import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pytest

from lab.core.cluster import ListedPod
from lab.core.ledger import Ledger, LedgerEntry
from lab.faults.fault import Fault
from lab.faults.table import FAULTS
from lab.runner.heal import heal_open_faults
from lab.runner.injection import undo_commands
from tests.support.fakes import FakeAgent, FakeClock, FakeCluster

PROGRAMS = """
pkill() { echo "${1#-} $3" >> log; }
pgrep() { [ "$1" = -c ] && echo 4 || printf '11\\n12\\n13\\n14\\n'; }
kill() { how=${1#-}; shift; echo "$how $# consul" >> log; }
sleep() { echo "sleep $1" >> log; [ $(grep -c sleep log) -lt $SLEEPS ] || exit 0; }
kubectl() {
  case "$5 $6" in
    "get pods") cat pods;;
    "get --raw") echo "ask ${7#*/pods/}" >> log; [ ! -e old-pod-is-silent ];;
    scale*) echo ${7#--replicas=} > replicas; echo "scale $(cat replicas)" >> log;;
    get*) cat replicas;;
    rollout*) [ ! -e new-pod-is-pending ] || exit 0; echo "wait until ready" >> log;;
    annotate*) echo "end $7 first" >> log;;
  esac
}
iptables() {
  [ $2 != -t ] || shift 2
  verb=$2 chain=$3; shift 3
  case $verb in
    -N) ! [ -e $chain ] && : > $chain;;
    -D) [ -s $chain ] && : > $chain;;
    -F) : > $chain;;
    -X) ! [ -s $chain ] && ! [ -s FORWARD ] && rm $chain;;
    -A | -I) echo "$*" >> $chain;;
    -L) while read -r rule; do echo "7 280 $rule "; done < $chain;;
    -S) [ -e $chain ];;
  esac
}
"""
"""These shell functions fake a node's programs, and keep their state in files. Add the programs that a new fault runs."""


class Shell(FakeAgent):
    """Runs the scripts of faults with only the fake programs. A loop ends at its sleep number `sleeps`."""

    def __init__(self, folder: Path) -> None:
        super().__init__()
        self.folder = folder
        self.sleeps = 1
        self.nodes_with_pods = {"id-one", "id-two"}
        (folder / "bin").mkdir()
        for program in ("awk", "cat", "grep", "mv", "rm", "shuf", "wc"):
            (folder / "bin" / program).symlink_to(shutil.which(program) or program)
        (folder / "replicas").write_text("35\n")
        (folder / "FORWARD").touch()
        (folder / "new-pod-is-pending").touch()

    @property
    def log(self) -> list[str]:
        return (self.folder / "log").read_text().splitlines()

    def run(self, node: str, argv: Sequence[str], timeout_s: float) -> tuple[int, str]:
        if argv[:2] == ["test", "-s"]:
            return (0 if self.files.get(argv[2]) else 1), ""
        script = (
            argv[-1].replace("/run/lab-rolling", "./lab-rolling")
            if argv[0] == "sh"
            else shlex.join(argv)
        )
        ran = subprocess.run(
            ["/bin/sh", "-ec", PROGRAMS + script],
            cwd=self.folder,
            env={"PATH": str(self.folder / "bin"), "SLEEPS": str(self.sleeps)},
            stdout=subprocess.PIPE,
            text=True,
            timeout=10,
            check=False,
        )
        return ran.returncode, ran.stdout

    def kill_pods(self, nodes):
        self.nodes_with_pods -= set(nodes)

    def kill_pod(self, node, uid):
        self.nodes_with_pods -= {uid}

    def start_delay(self, node, queue, settings):
        self.loops[queue] = settings

    def delay_counters(self, queue):
        return {"held": 1} if queue in self.loops else {}

    def end_delay(self, queue):
        self.loops.pop(queue, None)

    def pods(self, nodes):
        return list(self.nodes_with_pods.intersection(nodes))

    def start_loop(self, name: str, nodes: Sequence[str], script: str, group: str) -> None:
        if name not in self.loops:
            self.run(nodes[0], ["sh", "-c", script.replace("/run/", "./")], 10)
            self.frozen |= {
                line.split()[-1]
                for line in (self.log if (self.folder / "log").exists() else [])
                if "STOP" in line
            }
        super().start_loop(name, nodes, script, group)


def fault(name: str, **settings: Any) -> Fault:
    required = {
        "churn-pods": {"pods_low": 10, "pods_high": 35},
        "slow-network": {"path": "clients-to-consul", "delay_ms": 100},
    }
    more = required.get(name, {})
    return FAULTS[name].model_validate({"fault": name, **more, **settings})


@pytest.fixture
def agent(tmp_path: Path) -> Shell:
    return Shell(tmp_path)


@pytest.fixture
def cluster(agent: Shell) -> Any:
    cluster: Any = FakeCluster(agent, FakeClock())
    cluster.consul_leader = lambda: (
        "198.18.1.7:8300" if (agent.folder / "log").exists() else "198.18.1.2:8300"
    )
    cluster.list_pods = lambda _: [ListedPod("a", "id-one", "one", "198.19.1.2", "", is_ready=True)]
    cluster.delete_pod = lambda _: None
    return cluster


every = pytest.mark.parametrize("name", FAULTS)


@every
def test_inject_and_heal_are_idempotent(cluster: Any, name: str) -> None:
    chosen = fault(name)
    chosen.heal(cluster)
    assert not chosen.is_active(cluster)
    chosen.inject(cluster)
    chosen.hit_pods(cluster, 0)
    chosen.inject(cluster)
    assert (chosen.is_active(cluster), chosen.has_effect(cluster)) == (True, True)
    chosen.heal(cluster)
    chosen.heal(cluster)
    assert not chosen.is_active(cluster)


@every
def test_the_node_agent_can_undo_the_fault_alone(cluster: Any, agent: Shell, name: str) -> None:
    chosen = fault(name)
    cluster.nodes.register_undo("run/0", undo_commands(chosen, cluster), 60.0)
    chosen.inject(cluster)
    agent.undo("run/0")
    assert not chosen.is_active(cluster)


@pytest.mark.parametrize(("freeze", "frozen"), [(False, set()), (True, {"kubelet"})])
def test_stress_freezes_the_kubelet_only_on_request_and_the_agent_can_thaw_it(
    freeze: bool, frozen: set[str]
) -> None:
    cluster: Any = FakeCluster()
    chosen = fault("stress-node", freeze_kubelet=freeze)
    cluster.nodes.register_undo("run/0", undo_commands(chosen, cluster), 60.0)
    chosen.inject(cluster)
    cluster.agent.loops.clear()
    assert (cluster.agent.frozen, chosen.is_active(cluster)) == (frozen, freeze)
    cluster.agent.undo("run/0")
    assert not cluster.agent.frozen


@every
def test_a_fault_is_healed_from_the_ledger_of_another_version(
    cluster: Any, tmp_path: Path, name: str
) -> None:
    """The ledger entry has settings that this version does not know, and lacks the times."""
    chosen = fault(name)
    chosen.inject(cluster)
    ledger = Ledger(tmp_path / "ledger.jsonl")
    record = chosen.model_dump(mode="json", exclude=set(Fault.model_fields))
    ledger.open(LedgerEntry("run/0", name, {**record, "target": chosen.target}, 0.0))
    assert heal_open_faults(ledger, cluster) == [name]
    assert not chosen.is_active(cluster)


@pytest.mark.parametrize(
    ("name", "settings", "cycle"),
    [
        (
            "flap-broker",
            {"away_s": 15, "back_s": 5},
            ["STOP java", "sleep 15", "CONT java", "sleep 5"],
        ),
        ("kill-agents", {"share": 0.5, "every_s": 20}, ["KILL 2 consul", "sleep 20"] * 2),
        (
            "pause-agents",
            {"share": 0.7, "away_s": 12, "back_s": 4},
            ["STOP 3 consul", "sleep 12", "CONT consul", "sleep 4"],
        ),
        ("churn-pods", {"half_period_s": 15}, ["scale 10", "sleep 15", "scale 35", "sleep 15"]),
    ],
)
@pytest.mark.needs("shuf")
def test_a_repeating_fault_runs_its_steps_in_order(
    cluster: Any, agent: Shell, name: str, settings: dict[str, float], cycle: list[str]
) -> None:
    agent.sleeps = 2
    fault(name, **settings).inject(cluster)
    assert agent.log == cycle


def test_stop_node_spares_the_other_nodes_and_restarts_the_kubelet_once(cluster, agent):
    chosen = fault("stop-node")
    chosen.heal(cluster)
    assert not chosen.has_effect(cluster)
    chosen.inject(cluster)
    assert (agent.nodes_with_pods, agent.frozen) == ({"id-two"}, {"kubelet"})
    chosen.heal(cluster)
    chosen.heal(cluster)
    assert agent.log == ["KILL kubelet"]


def test_only_the_leader_is_killed_and_only_once(cluster, agent):
    for _ in range(2):
        fault("kill-consul-leader").inject(cluster)
    (pattern,) = (line.removeprefix("KILL ") for line in agent.log)
    assert [
        host
        for host in (2, 7, 21)
        if re.search(pattern, f"consul agent -node=x -advertise=198.18.1.{host} -ui")
    ] == [2]


@pytest.mark.parametrize("leader", ["", "198.18.1.2:8300"])
def test_killing_the_leader_has_no_effect_if_there_is_none_or_it_still_leads(cluster, leader):
    cluster.consul_leader = lambda: leader
    chosen = fault("kill-consul-leader")
    chosen.inject(cluster)
    assert not chosen.has_effect(cluster)


def test_a_rolling_update_starts_a_pod_before_it_ends_the_oldest_one_of_the_fullest_node(
    cluster, agent, tmp_path
):
    (tmp_path / "new-pod-is-pending").unlink()
    (tmp_path / "pods").write_text(
        "ending two 2019-01-15T00:00:00Z\noldest one <none>\nolder two <none>\nnew two <none>\n"
    )
    fault("rolling-update", pause_s=7).inject(cluster)
    assert agent.log == [
        "scale 36",
        "wait until ready",
        "end older first",
        "ask older:8080/proxy/retire",
        "scale 35",
        "sleep 7",
    ]


def test_a_rolling_update_ends_a_pod_that_does_not_hand_over_its_service(cluster, agent, tmp_path):
    (tmp_path / "new-pod-is-pending").unlink()
    (tmp_path / "old-pod-is-silent").touch()
    (tmp_path / "pods").write_text("old one <none>\n")
    agent.sleeps = 16
    fault("rolling-update", pause_s=7).inject(cluster)
    assert agent.log[3:] == ["ask old:8080/proxy/retire", "sleep 1"] * 15 + ["scale 35", "sleep 7"]


def test_healing_a_rolling_update_removes_the_extra_pod(cluster, agent):
    chosen = fault("rolling-update")
    chosen.inject(cluster)
    chosen.heal(cluster)
    assert agent.log == ["scale 36", "scale 35"]


def test_a_partition_drops_a_share_of_what_is_sent_to_each_listener(
    cluster: Any, tmp_path: Path
) -> None:
    fault("partition-broker", loss_ratio=0.5).inject(cluster)
    rules = (tmp_path / "LAB-CUT").read_text().splitlines()
    assert [rule.split()[3] for rule in rules] == ["9092", "19092", "9100:9199"]
    assert all("--probability 0.5000 -j DROP" in rule for rule in rules)
    assert (tmp_path / "FORWARD").read_text() == "-j LAB-CUT\n"


def test_a_churn_that_ended_with_fewer_pods_is_not_healed(cluster: Any, tmp_path: Path) -> None:
    (tmp_path / "replicas").write_text("10\n")
    assert fault("churn-pods").is_active(cluster)


def test_signals_of_an_earlier_injection_do_not_count_as_an_effect(
    cluster: Any, agent: Shell
) -> None:
    """The nodes still have the counters of the earlier injection."""
    chosen = fault("kill-agents")
    chosen.inject(cluster)
    chosen.heal(cluster)
    agent.start_loop = lambda **_: None  # type: ignore[method-assign]  # No signal was sent yet.
    chosen.inject(cluster)
    assert not chosen.has_effect(cluster)


def test_a_frozen_broker_that_still_answers_shows_no_effect(cluster: Any) -> None:
    cluster.deaf = True
    chosen = fault("pause-broker")
    chosen.inject(cluster)
    assert not chosen.has_effect(cluster)


@pytest.mark.needs("shuf")
def test_a_reader_never_finds_the_count_of_agents_half_written(
    cluster: Any, agent: Shell, tmp_path: Path
) -> None:
    """A reader that opened the file before a wave gets the complete old number."""
    count = tmp_path / "lab-kill-agents.count"
    count.write_text("3\n")
    with count.open() as reader:
        fault("kill-agents").inject(cluster)
        assert reader.read() == "3\n"
    assert count.read_text() == "2\n"
