"""Tests the scenarios that look for a hang, a blocked output and endless duplicates."""

import json
from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import Mock, call

import fake_shipper_lab
import pytest
from fake_shipper_lab import Lab, cells
from fake_testbed import Habits

from lab.adapters.kafka_topic import Batch
from lab.deployments.deployment import HttpAddress, Output
from lab.deployments.destinations.receiver.bulk import REJECTED_TEXT, BulkApi
from lab.deployments.destinations.receiver.messages import Request
from lab.logs.arrivals import LineArrivals
from lab.shippers.output_arrivals import ShipperArrivals
from lab.shippers.results import Proof
from lab.shippers.run.scenario_count import ScenarioCount
from lab.shippers.scenarios.context import ScenarioContext
from lab.shippers.scenarios.table import BUSY_NODE, find_scenarios
from lab.shippers.scenarios.writer import format_line
from lab.shippers.scorecard.stored import judge_folder
from lab.shippers.scorecard.wording import short_result, summarize
from tests.support.fakes import FakeClock
from tests.support.shipper_tests import outcome, store

SEARCH, AUDIT = (
    Output((), "*", "opensearch", (HttpAddress(host, 9200),)) for host in ("search", "audit")
)
KAFKA, HEARTBEAT = Output(("logs",)), "app.heartbeat"


class Stage:
    """Stands for the testbed and the server. Each second, `deliver(second, output)` returns the ids of the lines that arrive."""

    def __init__(self, outputs, deliver, rejections=0):
        self.clock, self.deliver, self.second, self.rejected = FakeClock(), deliver, 0, rejections
        self.arrivals = {"it": ShipperArrivals({output: LineArrivals() for output in outputs})}
        self.deployments, self.destinations = (
            {"it": SimpleNamespace(flush_s=1.0, filters=())},
            [self],
        )
        self.order, self.reject, self.observer = Mock(), Mock(), Mock()

    def written(self):
        return {"app": 1000, HEARTBEAT: self.second + 1}

    def ports(self, shipper, output):
        return [9200 + (output == AUDIT)]

    def rejections(self, node, reason):
        return {"it": self.rejected * bool(self.second)}

    def run(self, name):
        steps = find_scenarios([name])[0].run(
            ScenarioContext(self, self.clock, "one", ["app", *"abcd"], self.observer)
        )
        self._arrive()
        for _ in steps:
            self.clock.sleep(1)
            self.second += 1
            self._arrive()
        return self.observer.add_proof.call_args.args[0]["it"]

    def _arrive(self):
        for output, lines in self.arrivals["it"].by_output.items():
            lines.expect(self.written(), 0)
            lines.add(
                [
                    Batch(f"line:{pod}:{number}:".encode(), 1, 0)
                    for pod, number in self.deliver(self.second, output)
                ],
                0,
            )


def heartbeats_until(ends_s):
    return lambda second, output: [(HEARTBEAT, second + 1)] * (second <= ends_s.get(output, 999))


@pytest.mark.parametrize(
    ("ends_s", "happened", "harm"),
    [({AUDIT: 0}, True, ""), ({AUDIT: 0, SEARCH: 30}, True, "blocked output"), ({}, False, "")],
)
def test_healthy_output_must_deliver_until_the_end_of_the_other_ones_outage(ends_s, happened, harm):
    stage = Stage([SEARCH, AUDIT], heartbeats_until(ends_s))
    proof = stage.run("dead-output")
    assert (proof.happened, proof.harm, stage.observer.begin_outage.call_args.args[1][0].ports) == (
        happened,
        harm,
        ["9201"],
    )


def test_dead_output_spares_kafka_and_does_not_apply_if_one_output_gets_the_lines():
    stage = Stage([SEARCH, KAFKA], heartbeats_until({SEARCH: 0}))
    assert (
        stage.run("dead-output").happened,
        stage.observer.begin_outage.call_args.args[1][0].ports,
    ) == (True, ["9200"])
    assert not Stage([SEARCH, AUDIT], heartbeats_until({AUDIT: -1})).run("dead-output").applies
    reasons = [
        find_scenarios(["dead-output"])[0].why_not_applicable(Mock(outputs=one))
        for one in ([SEARCH], [KAFKA] * 2, [KAFKA, AUDIT])
    ]
    assert list(map(bool, reasons)) == [True, True, False]


@pytest.mark.parametrize(
    ("again_s", "harm"),
    [
        (range(5, 60, 5), "endless duplicates"),
        (range(2, 22, 2), ""),
        ((7, 20, 38, 55), ""),
        ((), ""),
    ],
)
def test_duplicates_are_endless_if_they_come_often_and_until_the_end(again_s, harm):
    proof = Stage(
        [SEARCH], lambda second, _: [("app", 1)] * (second in (0, *again_s)), rejections=3
    ).run("rejected-line")
    assert (proof.happened, proof.harm, proof.repeats) == (True, harm, len(again_s))


def test_line_that_was_never_rejected_proves_nothing():
    assert not Stage([SEARCH], lambda *_: []).run("rejected-line").happened


def test_server_rejects_only_the_marked_line_and_the_count_excuses_it():
    lines = [
        format_line("app", 1),
        format_line("app", 2, text=REJECTED_TEXT),
        format_line("app", 3),
    ]
    arrivals = LineArrivals(sized=True)
    arrivals.expect({"app": 3}, 0)

    def write(_, items):
        arrivals.add([Batch(item.source, 1, 0) for item in items], 0)
        return [{"index": {"status": 201}} for _ in items]

    body = "".join(f'{{"index": {{}}}}\n{line}' for line in lines).encode()
    answer = BulkApi(Mock(write=write), 0).answer(
        Request("POST", "/logs/_bulk", body, "application/json")
    )
    assert [item["index"]["status"] for item in json.loads(answer.body)["items"]] == [201, 400, 201]
    count = ScenarioCount(arrivals, ["app"], rejected={2})
    count.update({"app": 3}, 0)
    assert (
        answer.rejected["rejected-line"],
        (one := count.count(count.baseline(), 0, 30)).missing,
        one.excused,
    ) == (1, 0, 1)


def test_harm_fails_a_scenario_without_a_loss(tmp_path):
    harmed = Proof(happened=True, evidence="It stopped too.", harm="blocked output")
    proofs = {
        "dead-output": harmed,
        "rejected-line": Proof(happened=False, applies=False, evidence="it filters"),
    }
    card = judge_folder(
        store(
            tmp_path,
            {name: [outcome().model_copy(update={"proof": one})] for name, one in proofs.items()},
        )
    ).scorecard
    assert [(one.outcome, short_result(one)) for one in card.shippers[0].scenarios] == [
        ("failed", "blocked output"),
        ("skipped", "does not apply"),
    ]
    assert "blocked a healthy output in dead-output" in summarize(card)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("hangs", "late_s", "expected"),
    [
        (False, 50, ("no loss", "passed")),
        (False, 130, ("no loss", "unknown")),
        (True, 130, ("stuck", "passed")),
    ],
)
def test_busy_node_waits_long_for_the_others_only_if_the_deciding_shipper_has_lost_lines(
    tmp_path, monkeypatch, hangs, late_s, expected
):
    refuse, write = BUSY_NODE.steps
    short = replace(
        BUSY_NODE, steps=[refuse, write.model_copy(update={"seconds": 80})], decided_by="it"
    )
    monkeypatch.setattr(fake_shipper_lab, "arrange_rounds", lambda *_: [[short]])
    judged = Lab(
        {"it": Habits(hangs_after_outage=hangs), "slow": Habits(late_s=late_s, retry_pause_s=150)}
    ).run(tmp_path, "busy-node")
    slow = judged.scorecard.shippers[1].scenarios[0]
    assert (cells(judged)["busy-node"].partition(",")[0], slow.outcome) == expected
    assert "40 pods wrote" in slow.evidence


def test_users_step_passes_the_proof_of_its_outage_to_begin_outage():
    observer, proof = Mock(), Proof(happened=True, evidence="Nothing arrived.")
    context = ScenarioContext(Mock(), FakeClock(), "one", ["app"], observer)

    context.begin_outage("Away", [], prove=lambda: proof)
    assert observer.mock_calls == [call.begin_outage("Away", [])]

    context.end_outage()
    assert observer.mock_calls[1:] == [call.add_proof(proof), call.end_outage()]
