"""Tests the watches that read the CPU weights, the caps and the lab's priority back."""

from types import SimpleNamespace

import pytest

from lab.agent import nodes as agent_nodes
from lab.agent.commands import Handlers
from lab.agent.failure import CommandFailed
from lab.agent.protocol import COMMAND_KEY
from lab.core.errors import Unavailable
from lab.core.ledger import Ledger, LedgerEntry
from lab.core.nodes import KUBELET, PODS, PODS_SLICE, CpuSettings, Nodes
from lab.faults.add_cpu import AddAppCpu
from lab.platform.weights import cpu_weights
from lab.probes.cpu_limits import CpuSettingsWatch, CpuWeightWatch
from tests.support.fake_engine import FakeAgent

ID, WANTED = "4f" * 32, cpu_weights(37.55)


@pytest.fixture(
    params=[("4:cpu:", "cpu/", "cpu.shares", 10.24), ("0::", "", "cpu.weight", 1)], ids=["v1", "v2"]
)
def node(request, tmp_path, monkeypatch):
    """Return the weight file of each cgroup, and a function that checks once and returns the events."""
    controller, folder, name, scale = request.param
    files = {group: tmp_path / f"cg/{folder}docker/{ID}" / group / name for group in WANTED}
    process = {
        tmp_path / "proc/7/cgroup": f"{controller}/docker/{ID}/init\n",
        tmp_path / "proc/7/status": "NSpid:\t7\t1\n",
    }
    for file, text in (
        process | {files[group]: str(int(weight * scale)) for group, weight in WANTED.items()}
    ).items():
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
    handlers = Handlers()
    monkeypatch.setattr(handlers, "_authorize", lambda *_: None)
    monkeypatch.setattr(
        handlers,
        "_node",
        lambda container: agent_nodes.Node(container, tmp_path / "proc", tmp_path / "cg"),
    )

    def transport(command, /, *, within_s, **params):
        try:
            return handlers.dispatch({COMMAND_KEY: command, **params})
        except CommandFailed as error:
            raise Unavailable(error.tried, error.cause) from error

    watch = CpuWeightWatch(
        Nodes(transport, lambda: {"gone": "00" * 32, "app": ID}),
        ["gone", "app"],
        WANTED,
        lambda: True,
    )

    def check():
        events = []
        watch.check(
            lambda kind, fields: events.append(
                fields["change"] if kind == "cpu_weight" else fields["value"]
            )
        )
        return events

    return files, check


def test_a_changed_weight_is_recorded_once_and_left_as_it_is(node):
    files, check = node
    assert check() == [None, pytest.approx(3755, abs=0.1)]
    files[KUBELET].write_text("5000")
    assert [check().count("changed") for _ in range(2)] == [1, 0]
    assert files[KUBELET].read_text() == "5000"


def test_the_weight_that_a_kubelet_writes_is_no_change(node):
    files, check = node
    kubelets_file = files[PODS_SLICE].parent.parent / PODS / files[PODS_SLICE].name
    kubelets_file.parent.mkdir()
    kubelets_file.write_text("80")
    assert check() == [None, pytest.approx(3755, abs=0.1)]


@pytest.mark.parametrize("are_set", [False, True])
def test_the_watch_reads_no_weight_before_the_run_has_set_them(are_set):
    agent = FakeAgent(cpu_weights_by_node=[{}])
    stops = iter([False, True])
    watch = CpuWeightWatch(Nodes(agent, lambda: {"app": ID}), ["app"], WANTED, lambda: are_set)
    watch.run(lambda *_: None, SimpleNamespace(wait=lambda _: next(stops)))
    assert bool(agent.asked) == are_set


class Machine:
    """Fakes two app nodes with a planned cap of 0.051 cores, in a lab with the weight 3200."""

    def __init__(self, folder):
        self.weight = 3200
        self.planned = {"a": 0.051, "b": 0.051}
        self.caps = dict(self.planned)
        self.ledger = Ledger(folder / "ledger")
        self._watch = CpuSettingsWatch(self, self.weight, lambda: self.planned, self.ledger)

    def priority_weight(self):
        return self.weight

    def cpu_settings(self, node, _group=""):
        if node not in self.caps:
            raise Unavailable("read a node", "it is not running")
        return CpuSettings(self.caps[node], 0.5, (0,), (0, 1))

    def add_cpu(self, factor):
        action = AddAppCpu(action="add-app-cpu", factor=factor)
        targets = SimpleNamespace(cluster=SimpleNamespace(app_nodes=list(self.caps), nodes=self))
        record = {
            "settings": action.model_dump(mode="json"),
            "baseline": action.read_baseline(targets),
        }
        self.ledger.open(LedgerEntry(f"action-{factor}", action.action, record, 0.0))
        self.caps = {node: cores * factor for node, cores in self.caps.items()}

    def changes(self, checks=3):
        messages = []
        for _ in range(checks):
            self._watch.check(lambda _, fields: messages.append(fields["message"]))
        return [message.partition(" without an operator's action")[0] for message in messages]


@pytest.fixture
def machine(tmp_path):
    return Machine(tmp_path)


def test_a_reload_of_systemd_is_reported_once(machine):
    assert machine.changes() == []
    machine.weight = 100
    machine.caps = {"a": 0.06, "b": 0.06}
    assert machine.changes() == [
        "the lab's CPU weight changed from 3200 to 100",
        "the CPU cap of a, b changed from 0.051 cores to 0.06",
    ]


def test_the_cpu_that_an_operator_adds_is_no_change_but_its_loss_is(machine):
    machine.add_cpu(2)
    machine.add_cpu(1.5)
    assert machine.changes() == []
    machine.caps["b"] = 0.06
    assert machine.changes() == ["the CPU cap of b changed from 0.153 cores to 0.06"]


def test_a_check_within_one_of_the_labs_own_changes_reports_nothing(machine):
    machine.caps["a"] = 0.06
    assert machine.changes(checks=1) == []
    machine.caps["a"] = 0.051
    assert machine.changes() == []


def test_a_node_that_cannot_be_read_hides_no_other(machine):
    machine.caps = {"b": 0.0}
    assert machine.changes() == ["the CPU cap of b changed from 0.051 cores to none"]
