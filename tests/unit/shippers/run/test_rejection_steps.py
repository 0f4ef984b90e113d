"""Tests the proofs of the steps in which a server turns lines away, and that they apply only to servers that can."""

from collections import Counter
from dataclasses import replace
from signal import SIGSTOP

import pytest
from fake_shipper_lab import Lab, losing
from fake_testbed import Habits

from lab.core.errors import Refused
from lab.deployments.destinations.servers import SERVERS
from lab.faults.cut_off_node import CutOffNode

FEATURES = frozenset({"HTTP statuses", "bulk requests", "typed fields", "a limit on batches"})


class RejectingServer:
    """Keeps a node's lines away with the firewall, and counts a rejection for each second in which it does."""

    def __init__(self, lab, *, counts=True):
        self.lab, self.counts, self.rejected, self.since_s = lab, counts, Counter(), {}

    def read(self, written, timeout_s):
        for (node, reason), since_s in self.since_s.items():
            if self.counts and f"id-{node}" in self.lab.cluster.agent.cut_off:
                self.rejected[node, reason] = int(self.lab.cluster.clock.now_s() - since_s)

    def reject(self, node, reason):
        self.since_s[node, reason] = self.lab.cluster.clock.now_s()
        return CutOffNode(fault="cut-off-node", node=node, ports=["9200"])

    def ports(self, shipper, output):
        return [9200]

    def rejections(self, node, reason):
        return {"it": 7 + self.rejected[node, reason]}


@pytest.fixture
def lab(monkeypatch):
    monkeypatch.setitem(SERVERS, "kafka", replace(SERVERS["kafka"], features=FEATURES))
    lab = Lab({"it": Habits(timeout_s=12, retry_pause_s=10)})
    lab.testbed.destinations.append(RejectingServer(lab))
    return lab


def test_rejection_is_proven_by_those_since_its_start(lab, tmp_path):
    judged = lab.run(tmp_path, "control", "status-429", "bulk-fails-in-part")
    _, status, bulk = judged.scorecard.shippers[0].scenarios
    assert (status.evidence, bulk.evidence) == (
        "The server rejected 30 of its requests.",
        "The server rejected 30 of its items.",
    )
    assert (losing(judged, "it"), status.extent) == (
        {"status-429", "bulk-fails-in-part"},
        "what is older than about 10 s",
    )


def test_server_that_rejected_nothing_gives_no_pass(lab, tmp_path):
    lab.testbed.habits["it"].timeout_s, lab.testbed.destinations[-1].counts = 1e9, False
    assert lab.run(tmp_path, "login-refused").scorecard.exit_code == 3


@pytest.mark.parametrize(("in_log", "exit_code"), [(250, 0), (0, 3)])
def test_changed_type_is_proven_by_the_log(lab, tmp_path, in_log, exit_code):
    lab.testbed.count_in_log = lambda *_: in_log
    assert lab.run(tmp_path, "field-changes-type").scorecard.exit_code == exit_code


def test_burst_is_written_while_the_shipper_is_frozen(lab, tmp_path):
    nodes, written_at = lab.cluster.nodes, []
    agent = lab.cluster.agent
    agent.signal_shippers = lambda nodes, number, pods=None: written_at.append(
        (number == SIGSTOP, lab.testbed.counts["app-large-batch"])
    )
    nodes.shipper_states = lambda _: {"pod": "T" if written_at and written_at[-1][0] else "S"}
    assert lab.run(tmp_path, "large-batch").scorecard.exit_code == 0
    assert (written_at[0], written_at[1][0], written_at[1][1] >= 9000) == ((True, 0), False, True)


def test_scenario_that_applies_to_no_shipper_is_refused_if_nothing_else_runs(tmp_path):
    with pytest.raises(
        Refused, match="status-500 does not apply, because it needs a server with HTTP statuses"
    ):
        Lab({"it": Habits()}).run(tmp_path, "status-500")
