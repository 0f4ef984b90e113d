"""Tests that caps, weights and pinning are undone like faults."""

import contextlib
import errno
from types import SimpleNamespace

import pytest

from lab.backends.kind import prepare
from lab.core.errors import Aborted, NotHealed, Unavailable
from lab.core.ledger import Ledger, LedgerEntry
from lab.core.paths import FAULT_LEDGER_FILE
from lab.experiments.load import load_experiment
from lab.platform.weights import WEIGHT_MAX, cpu_weights
from lab.runner import cpu_limits
from lab.runner.heal import BROKER_QUOTA, heal_open_faults
from tests.support.fake_engine import FakeAgent, FakeDocker, clusters
from tests.support.fakes import silent

CASCADE = load_experiment("cascade")


class Limited:
    """Fakes a cluster with eight cores whose cgroups have all limits of a run."""

    def __init__(self, state, cores=8):
        self.cores = cores
        self.caps, self.pins, self.docker = {}, {}, FakeDocker("cascade-lab")
        self.agent = FakeAgent(
            write_cap=lambda node, cap_cores, period_s, group: self.caps.update(
                {group or node: cap_cores}
            ),
            pin=lambda node, number, count: self.pins.update(
                {node: None if number is None else tuple(range(number, number + count))}
            ),
            write_cpu_weight=lambda node, group, weight: self.weights[node[3:]].update(
                {group: weight}
            ),
            consul_cgroups={"consul-0": "pod0"},
            cpu_settings=self._settings,
        )
        self.cluster = cluster = clusters(self.docker, self.agent)[0]
        cluster.state, self.ledger = state, Ledger(state / FAULT_LEDGER_FILE.name)
        cluster.nodes.cpu_weights_by_node = lambda *_: self.weights
        cpu_limits.store_undo(cluster, CASCADE)
        self.weights = {node: cpu_weights(275) for node in cluster.app_nodes}
        cluster.cap(dict.fromkeys([cluster.core, *cluster.app_nodes], 0.2))
        cluster.cap_consul_servers(0.1)
        cluster.pin_nodes()

    def _settings(self, node, group):
        cpus = list(range(self.cores)) if self.pins.get(node) is None else list(self.pins[node])
        return {
            "cap_cores": self.caps.get(group or node, 0),
            "period_s": 0.1,
            "cpus": cpus,
            "machine_cpus": list(range(self.cores)),
        }

    def is_free(self):
        weights = {weight for of_node in self.weights.values() for weight in of_node.values()}
        return (set(self.caps.values()), set(self.pins.values()), weights) == ({0}, {None}, {100})


@pytest.fixture
def lab(tmp_path):
    return Limited(tmp_path)


def full_disk(*_):
    raise OSError(errno.ENOSPC, "No space left on device")


def test_the_undo_is_stored_before_the_first_limit():
    titles = [step.title for step in prepare.steps_for(CASCADE)]
    assert next(
        title for title in titles if "CPU weights" in title or "one core" in title
    ).startswith("store the undo")


def test_no_limit_is_set_if_its_undo_cannot_be_stored(tmp_path, monkeypatch):
    monkeypatch.setattr(Ledger, "open", full_disk)
    with pytest.raises(Aborted, match="nothing was set"):
        Limited(tmp_path)


def test_after_a_kill_the_limits_go_before_the_quota(lab):
    seen = []
    lab.ledger.open(LedgerEntry("quota", BROKER_QUOTA, {}, 0))
    lab.cluster.broker_quota = lambda: SimpleNamespace(
        remove=lambda: seen.append(lab.is_free()), read=lambda: None
    )
    assert heal_open_faults(lab.ledger, lab.cluster) == ["cpu-limits", "broker-quota"]
    assert (seen, lab.ledger.open_entries(), set(lab.docker.caps.values())) == ([True], [], {0})


def test_the_node_agent_can_remove_the_limits_alone(lab):
    assert not lab.is_free()
    (commands,) = (
        value
        for value in dict(lab.agent.asked)["register_undo"].values()
        if isinstance(value, list)
    )
    for command in commands:
        (_, name), *parameters = command.items()
        lab.agent(name, **dict(parameters))
    assert lab.is_free()


def test_the_cgroups_are_freed_although_a_full_disk_stops_the_engine_and_the_ledger(
    lab, monkeypatch
):
    monkeypatch.setattr(Ledger, "close", full_disk)
    monkeypatch.setattr("lab.runner.heal.HEAL_TIMEOUT_S", 0.1)
    lab.docker.cap = lambda *_: silent()
    with pytest.raises(NotHealed):
        cpu_limits.remove(lab.cluster, lab.ledger)
    assert lab.is_free()


@pytest.mark.parametrize("ignored", ["write_cap", "pin", "write_cpu_weight"])
def test_a_limit_that_stays_is_not_called_healed(lab, monkeypatch, ignored):
    monkeypatch.setattr("lab.runner.heal.HEAL_TIMEOUT_S", 0.1)
    lab.agent.answers[ignored] = None
    with pytest.raises(NotHealed, match="still active"):
        cpu_limits.remove(lab.cluster, lab.ledger)


def test_limits_and_quota_end_with_a_reboot(lab):
    lab.ledger.open(LedgerEntry("quota", BROKER_QUOTA, {}, 0))
    lab.cluster.broker_quota = lambda: SimpleNamespace(remove=silent, read=silent)
    lab.docker.states = dict.fromkeys(lab.cluster.roles, "exited")
    assert heal_open_faults(lab.ledger, lab.cluster) == ["cpu-limits", "broker-quota"]


@pytest.mark.parametrize(("pods", "cores"), [(10, 2), (25, 2), (50, 4)])
def test_the_app_nodes_share_two_cores_of_a_large_machine(lab, pods, cores):
    lab.cluster.pin_nodes(pods)
    assert {lab.pins[f"id-{node}"] for node in lab.cluster.app_nodes} == {
        (core,) for core in range(cores)
    }
    assert lab.pins[f"id-{lab.cluster.core}"] == (cores, cores + 1), (
        "Consul's servers draw their quota on two further cores only"
    )


@pytest.mark.parametrize("cores", [2, 3])
def test_the_core_node_is_not_pinned_to_the_cores_of_the_app_nodes(tmp_path, cores):
    lab = Limited(tmp_path, cores)
    assert f"id-{lab.cluster.core}" not in lab.pins


def test_the_undo_of_the_priority_is_in_the_ledger_and_at_the_agent_before_it_is_raised(lab):
    seen = []
    lab.agent.asked.clear()
    lab.agent.answers["raise_priority"] = lambda **_: seen.append(
        [entry.fault for entry in lab.ledger.open_entries()]
    )
    cpu_limits.raise_priority(lab.cluster)
    (first, undo), (second, _), *_ = lab.agent.asked
    assert (first, undo["commands"], second) == (
        "register_undo",
        [{"order": "restore_priority"}],
        "raise_priority",
    )
    assert "cpu-priority" in seen[0]


@pytest.mark.parametrize(("weight_afterwards", "is_healed"), [(100, True), (3200, False)])
def test_the_priority_counts_as_removed_only_if_the_kernel_has_the_usual_weight(
    lab, monkeypatch, weight_afterwards, is_healed
):
    monkeypatch.setattr("lab.runner.heal.HEAL_TIMEOUT_S", 0.1)
    cpu_limits.raise_priority(lab.cluster)
    lab.agent.answers["priority_weight"] = weight_afterwards
    with contextlib.nullcontext() if is_healed else pytest.raises(NotHealed, match="cpu-priority"):
        cpu_limits.remove(lab.cluster, lab.ledger)
    assert lab.is_free()


@pytest.mark.parametrize(
    ("cores", "is_capped", "is_raised"), [(4, False, True), (5, False, False), (64, True, True)]
)
def test_a_large_machine_gives_the_priority_only_to_a_run_with_caps(
    lab, cores, is_capped, is_raised
):
    lab.docker.info = lambda: {"NCPU": cores}
    cpu_limits.raise_priority(lab.cluster, is_capped=is_capped)
    assert ("raise_priority" in dict(lab.agent.asked)) == is_raised
    assert ("cpu-priority" in [entry.fault for entry in lab.ledger.open_entries()]) == is_raised


def test_a_machine_that_refuses_the_priority_gives_its_reason_instead_of_an_error(lab):
    lab.agent.answers["raise_priority"] = Unavailable
    assert cpu_limits.raise_priority(lab.cluster).refusal == "timed out"


@pytest.mark.parametrize("ratio", [1, 37.5, 100, 101, 275, 1000])
def test_any_ratio_of_weights_fits_systemds_range(ratio):
    weights = cpu_weights(ratio).values()
    assert max(weights) <= WEIGHT_MAX
    assert max(weights) / min(weights) == ratio
