"""Tests the watch of the CPU weights through the real commands of the node agent, on made-up cgroups."""

import threading
from types import SimpleNamespace

import pytest

from lab.agent import nodes as agent_nodes
from lab.agent.commands import Handlers
from lab.agent.failure import CommandFailed
from lab.agent.protocol import COMMAND_KEY
from lab.core.errors import Unavailable
from lab.core.nodes import KUBELET, PODS, Nodes
from lab.platform.weights import cpu_weights
from lab.probes.cpu_weights import CpuWeightWatch
from tests.support.fake_engine import FakeAgent

ID, WANTED = "4f" * 32, cpu_weights(37.55)


@pytest.fixture(params=[("4:cpu:", "cpu/", "cpu.shares", 10.24), ("0::", "", "cpu.weight", 1)], ids=["v1", "v2"])
def node(request, tmp_path, monkeypatch):
    """Return the weight file of each cgroup, and a function that checks once and returns the events."""
    controller, folder, name, scale = request.param
    files = {group: tmp_path / f"cg/{folder}docker/{ID}" / group / name for group in WANTED}
    process = {tmp_path / "proc/7/cgroup": f"{controller}/docker/{ID}/init\n", tmp_path / "proc/7/status": "NSpid:\t7\t1\n"}
    for file, text in (process | {files[group]: str(int(weight * scale)) for group, weight in WANTED.items()}).items():
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
    handlers = Handlers()
    monkeypatch.setattr(handlers, "_authorize", lambda *_: None)
    monkeypatch.setattr(handlers, "_node", lambda container: agent_nodes.Node(container, tmp_path / "proc", tmp_path / "cg"))

    def transport(command, /, *, within_s, **params):
        try:
            return handlers.dispatch({COMMAND_KEY: command, **params})
        except CommandFailed as error:
            raise Unavailable(error.tried, error.cause) from error

    watch = CpuWeightWatch(Nodes(transport, lambda: {"gone": "00" * 32, "app": ID}), ["gone", "app"], WANTED, threading.Event())

    def check():
        events = []
        watch.check(lambda kind, fields: events.append(fields["change"] if kind == "cpu_weight" else fields["value"]))
        return events

    return files, check


def test_a_changed_weight_is_restored_and_recorded(node):
    files, check = node
    files[KUBELET].unlink()  # The kubelet is restarting.
    assert (check(), check()) == ([None, pytest.approx(3755, abs=0.1)], [])
    files[PODS].write_text("80")
    change, sampled = check()
    assert (change, sampled <= 80) == ("restored", True)
    assert (check(), int(files[PODS].read_text()) in (3755, 38451)) == ([], True)


def test_a_weight_that_cannot_be_restored_is_recorded_once(node, monkeypatch):
    files, check = node
    files[KUBELET].write_text("5000")
    monkeypatch.setattr(agent_nodes.Node, "write_cpu_weight", lambda *_: (files[KUBELET] / "below").touch())
    assert [check().count("not restored") for _ in range(2)] == [1, 0]


@pytest.mark.parametrize("are_set", [False, True])
def test_the_watch_reads_no_weight_before_the_run_has_set_them(are_set):
    agent, event = FakeAgent(cpu_weights_by_node=[{}]), SimpleNamespace(is_set=lambda: are_set)
    stops = iter([False, True])
    CpuWeightWatch(Nodes(agent, lambda: {"app": ID}), ["app"], WANTED, event).run(
        lambda *_: None, SimpleNamespace(wait=lambda _: next(stops))
    )
    assert bool(agent.asked) == are_set
