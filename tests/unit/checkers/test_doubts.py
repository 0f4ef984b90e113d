"""Every doubt rules out a pass, and none excuses a failure that it cannot explain. A new doubt needs an entry in `CASES`."""

from collections.abc import Callable
from dataclasses import dataclass, field, replace

import pytest

from lab.checkers.doubts.table import DOUBTS
from lab.checkers.judge import judge
from lab.core.reasons import ReasonCode, reason_fields
from lab.history.history import History
from tests.support import histories
from tests.support.disturbances import (
    at_speed,
    lose_node,
    slow_consul,
    stop_vault,
    wait_for_core,
    with_caps,
    with_load,
    with_settings,
)
from tests.support.histories import APP_NODES, END, FLOOD, NODES, OUTAGE, Story, constant, platform

FAILURES = {
    "a lost node": (3, lambda story: lose_node(story, 200, 220)),
    "an early outage of Vault": (7, lambda story: stop_vault(story, (56, 70))),
    "a late outage of Vault": (7, lambda story: stop_vault(story, (200, 270))),
}
"""Each real failure has the link that it fires, and a function that adds it to a run."""


@dataclass(frozen=True)
class Case:
    """Describes a run with one doubt.

    Args:
        disturb: changes a run that held so that it has the doubt.
        failure: the key of a real failure that the doubt must not excuse.
        requests: the users' requests.
    """

    disturb: Callable[[Story], Story | History]
    failure: str = "a lost node"
    requests: list = field(default_factory=histories.requests)

    def verdict(self, story):
        disturbed = self.disturb(story)
        return judge(
            disturbed if isinstance(disturbed, History) else disturbed.history(), self.requests
        )


def with_fault(story, effect, healed_s, **fields):
    story.add(
        OUTAGE,
        "fault",
        fault="mine",
        target="nodes",
        change="open",
        number=0,
        effects=[effect],
        **fields,
    )
    for at_s, change in ((OUTAGE + 1, "injected"), (OUTAGE + 2, "witnessed"), (healed_s, "healed")):
        story.add(at_s, "fault", fault="mine", target="nodes", change=change, number=0)
    return story.asking(faults=[{"fault": "mine"}])


def with_short_fault(story):
    for at_s, change in ((OUTAGE, "injected"), (OUTAGE + 1, "witnessed"), (OUTAGE + 5, "healed")):
        story.add(at_s, "fault", fault="rolling-update", target="pods", change=change, number=0)
    return story.asking(faults=[{"fault": "rolling-update", "inject_at_s": 0, "heal_at_s": 45}])


def without_late_events(story):
    return History(
        [
            replace(event, cause=None)
            for event in story.history().events
            if not 250 < event.at_s < 252
        ]
    )


def with_crashed_probe(story):
    crash = reason_fields("the probe raised KeyError", ReasonCode.PROBE_FAILED)
    return story.add(
        200,
        "sample",
        series="consul_read_ms",
        target="servers",
        value=None,
        probe="consul",
        **crash,
    )


def with_node_that_stays_away(story):
    return lose_node(
        with_fault(story, "nodes-stopped", END - 15, nodes=[APP_NODES[0]]), 70, node=APP_NODES[0]
    )


def with_failed_action(story):
    story.asking(runbook=[{"action": "mine"}])
    return story.add(
        250, "action", action="mine", number=0, step=0, change="failed", reason="no answer"
    )


def with_removed_quota(story):
    story.add(
        5, "quota", change="set", bytes_per_s=1700, normal_bytes_per_s=1000, client_ids=["beats"]
    )
    return with_fault(story, "kafka-away", FLOOD).add(
        END, "quota", change="checked", bytes_per_s=None
    )


def with_late_samples(story):
    for at_s in range(int(OUTAGE), int(END), 2):
        story.add(at_s, "sample", series="mine", target="", value=1, late=True)
    return story.add(END + 4.5, "lab", samples=1000, samples_late=300)


def with_stolen_time(story):
    story.asking(expected={"verdict": "deviated", "links": [3, 6]}).series(
        "host_stolen_ratio", "host", constant(0.2)
    )
    return lose_node(story, 100, node=APP_NODES[0])


def with_short_backlog(story):
    story.asking(workload={"requests_per_s": 25.0, "lines_per_request": 20, "backlog_s": 480.0})
    story.add(OUTAGE, "backlog", state="pause").add(FLOOD - 18, "backlog", state="rest")
    return story.add(FLOOD, "backlog", state="end", written=1000)


def without_leases(story):
    for node in NODES:
        story.series("lease_gap_s", node, lambda at_s: at_s - 180 if 180 < at_s < 240 else 1.0)
    return story


def with_unwatched_backlog(story):
    story.asking(expected={"verdict": "held", "backlog_may_grow": False}, hypothesis_links=[3])
    for node in APP_NODES:
        story.series(
            "log_backlog_bytes", node, lambda at_s: 1000 * at_s if at_s < END - 90 else None
        )
    return story


CASES = {
    "unfinished-run": Case(
        lambda story: story.drop_kind("end").add(END + 5, "end", status="aborted")
    ),
    "missing-events": Case(without_late_events),
    "crashed-probe": Case(with_crashed_probe, "a late outage of Vault"),
    "no-effect": Case(lambda story: story.asking(faults=[{"fault": "pause-broker"}])),
    "fault-fell-short": Case(with_short_fault),
    "node-not-lost": Case(
        lambda story: with_fault(story, "nodes-stopped", FLOOD, nodes=[APP_NODES[0]])
    ),
    "node-not-back": Case(with_node_that_stays_away, "a late outage of Vault"),
    "runbook-without-effect": Case(with_failed_action),
    "changed-quota": Case(with_removed_quota, "an early outage of Vault"),
    "late-samples": Case(with_late_samples),
    "wrong-weights": Case(
        lambda story: story.add(60, "cpu_weight", node=APP_NODES[4], group="pods", change="changed")
    ),
    "saturation": Case(
        lambda story: wait_for_core(slow_consul(with_caps(story), (100, 115)), (100, 115)),
        "a late outage of Vault",
    ),
    "steal-time": Case(with_stolen_time, "a late outage of Vault"),
    "faster-machine": Case(lambda story: at_speed(with_settings(story, is_compared=True), 2)),
    "slower-machine": Case(
        lambda story: at_speed(slow_consul(story, (100, 115)), 0.5, (80, 130)),
        "a late outage of Vault",
    ),
    "short-load": Case(lambda story: with_load(story, 25)),
    "harmful-time-lapse": Case(with_short_backlog),
    "lost-consul-port": Case(
        lambda story: story.during(
            "consul_read_ms", "servers", (120, END), None, 2.0, reason="Connection refused"
        )
    ),
    "lost-kubernetes": Case(without_leases, "a late outage of Vault"),
    "unseen-blast-radius": Case(
        lambda story: story.opened(
            settings={"app_nodes_by_cluster": [APP_NODES[:2], APP_NODES[2:]]}
        )
    ),
    "nothing-measured": Case(lambda story: story, requests=[]),
    "unaccounted-lines": Case(lambda story: story.drop_kind("accounting")),
    "unknown-limit": Case(
        lambda story: story.drop("leader_changes").asking(
            limits=[{"name": "a", "series": "leader_changes", "max": 0}]
        )
    ),
    "unmeasured-hypothesis": Case(
        lambda story: story.drop("deploy_ms").drop("deploys_failed").asking(hypothesis_links=[3, 9])
    ),
    "unseen-platform": Case(
        lambda story: story.during("pods_running", "lab", (100, 160), None, 50)
    ),
    "unseen-backlog": Case(with_unwatched_backlog),
    "unseen-speed": Case(lambda story: story.during("host_work_ms", "host", (100, 160), None, 4)),
}


def test_every_doubt_has_a_case():
    assert sorted(CASES) == sorted(doubt.name for doubt in DOUBTS)


@pytest.mark.slow
@pytest.mark.parametrize("name", CASES)
def test_a_run_with_a_doubt_neither_passes_nor_fails(name):
    verdict = CASES[name].verdict(platform())
    assert name in [doubt.name for doubt in verdict.doubts]
    assert not verdict.as_expected
    assert verdict.is_inconclusive


@pytest.mark.slow
@pytest.mark.parametrize("name", CASES)
def test_a_doubt_does_not_excuse_a_real_failure(name):
    case = CASES[name]
    link, add_failure = FAILURES[case.failure]
    verdict = case.verdict(add_failure(platform()))
    assert verdict.link(link).status == "fired"
    assert verdict.verdict == "deviated"


def test_a_gap_during_a_fault_is_excused_although_an_earlier_fault_was_injected_later():
    story = platform().during("pods_running", "lab", (100, 160), None, 50)
    for number, times_s in enumerate([(90, 170, 180), (95, 96, 165)]):
        for change, at_s in zip(("open", "injected", "healed"), times_s, strict=True):
            story.add(at_s, "fault", fault="mine", number=number, change=change, effects=[])

    verdict = story.verdict()

    assert verdict.verdict == "held"
    assert not verdict.doubts
