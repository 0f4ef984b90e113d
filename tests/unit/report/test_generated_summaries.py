"""Checks every clause of the summary against the plan from which a run's history was generated. An unknown clause fails the test."""

import re
from dataclasses import dataclass

import numpy as np
import pytest

from lab.core.formatting import NBSP
from lab.report.run.sentence import summarize_run
from tests.support.histories import (
    APP_NODES,
    END,
    FLOOD,
    OUTAGE,
    PODS,
    between,
    constant,
    platform,
    requests,
)

STABLE_S = 30
NEVER = (1e9, 1e9)


@dataclass
class Plan:
    """Says what happens in a run. Periods are (begin, end) on the run clock, and those that end after `END` last until the end."""

    outage: tuple[int, int]
    starved: tuple[int, int]
    lost: tuple[int, int]
    lost_nodes: int
    evicted: int
    pods_missing_until_s: int
    vault_down: tuple[int, int]
    failed_deploys: tuple[int, int]
    agents_gone: bool
    replaced_at_s: list[int]
    by_update: bool
    stopped_early: bool

    @property
    def failures(self):
        return [
            period
            for period in (self.lost, self.vault_down, self.failed_deploys)
            if period != NEVER
        ]

    @property
    def first_s(self):
        return min(self.failures, default=self.starved)[0]

    @property
    def last_s(self):
        return max(self.failures, default=self.starved)[0]

    @property
    def healed_s(self):
        return max(self.outage[1] if self.outage != NEVER else 50, 169 if self.by_update else 50)

    @property
    def back_s(self):
        return max(self.healed_s, self.pods_missing_until_s, *(end_s for _, end_s in self.failures))

    @property
    def has_other_cause(self):
        return any(self.first_s - 58 <= at_s <= self.first_s - 2 for at_s in self.replaced_at_s)


def draw_plan(seed):
    rng = np.random.default_rng(seed)

    def pick(values):
        return int(rng.choice(values))

    def period(chance):
        begin_s = pick(range(61, 220, 12))
        return (begin_s, begin_s + pick([24, 24, 36, 60, 400])) if rng.random() < chance else NEVER

    away_s, lost = pick(range(55, 120, 12)), period(0.5)
    replaced_at_s = (
        sorted({pick(range(56, 165, 12)) for _ in range(4)}) if rng.random() < 0.5 else []
    )
    return Plan(
        outage=(away_s, away_s + pick([12, 24, 48])) if rng.random() < 0.7 else NEVER,
        starved=period(0.4),
        lost=lost,
        lost_nodes=pick(range(1, 5)),
        evicted=pick(range(8)) if lost != NEVER else 0,
        pods_missing_until_s=pick([200, 275, 400]) if rng.random() < 0.3 else 0,
        vault_down=period(0.3),
        failed_deploys=period(0.3),
        agents_gone=rng.random() < 0.3,
        replaced_at_s=replaced_at_s,
        by_update=bool(replaced_at_s) and rng.random() < 0.5,
        stopped_early=rng.random() < 0.15,
    )


def write_story(plan):
    story = platform()
    faults = {"pause-broker": plan.outage, "rolling-update": (52, 169) if plan.by_update else NEVER}
    for fault, period in faults.items():
        if period != NEVER:
            story.add(period[0], "fault", fault=fault, change="injected").add(
                period[1], "fault", fault=fault, change="healed"
            )
    story.during("kafka_answer_ms", "broker", plan.outage, None, 4)
    story.series(
        "lease_gap_s",
        APP_NODES[4],
        between(*plan.starved, lambda at_s: at_s - plan.starved[0] + 1, constant(1)),
    )
    story.during("node_throttled_ratio", APP_NODES[4], plan.starved, 1, 0.1)
    for node in APP_NODES[: plan.lost_nodes]:
        for at_s, ready in zip(plan.lost, ("Unknown", "True"), strict=True):
            if at_s < END:
                story.add(at_s, "node", node=node, ready=ready)
    for number in range(plan.evicted):
        story.add(
            plan.lost[0] + 10,
            "pod",
            pod=f"app-0{number}",
            change="evicting",
            reason="DeletionByTaintManager",
        )
        story.add(plan.lost[0] + 10.1, "pod", pod=f"moved-{number}", change="created")
    for number, at_s in enumerate(plan.replaced_at_s):
        story.add(at_s, "pod", pod=f"new-{number}", change="created").add(
            at_s + 0.1, "pod", pod=f"app-4{number}", change="terminating"
        )
        story.members([f"new-{number}"], at_s + 1, "alive").members(
            [f"app-4{number}"], at_s + 1, "left"
        )
    story.series(
        "members_left", "pool", lambda now_s: sum(at_s + 1 <= now_s for at_s in plan.replaced_at_s)
    )
    story.during("pods_running", "lab", (60, plan.pods_missing_until_s), PODS - 1, PODS)
    for vault in ("vault-0", "vault-1"):
        story.during(
            "vault_login_ms", vault, plan.vault_down, None, 30, reason="500 internal error"
        )
    story.during(
        "deploy_ms",
        "canary",
        plan.failed_deploys,
        None,
        1800,
        every_s=4,
        reason="failed at token: 500",
    )
    if plan.agents_gone:
        story.during(
            "agent_read_ms",
            "agents",
            (100, 200),
            None,
            2,
            every_s=0.5,
            reason="Connection reset by peer",
        )
    return (
        story.add(
            END - 0.5, "recovery", state="stopped early, because the expected links have fired"
        )
        if plan.stopped_early
        else story
    )


def near(told, truth):
    """Allow for the probes' intervals."""
    return abs(told - truth) <= 2


def count_failed_deploys(plan):
    return sum(
        plan.failed_deploys[0] <= at_s < plan.failed_deploys[1] for at_s in range(1, int(END), 4)
    )


def count_user_requests():
    later = [request for request in requests() if request.by_user and OUTAGE <= request.at_s < END]
    return sum(request.failed for request in later), len(later)


def recovered_after(plan, told_s, zero_s):
    return plan.back_s <= END - STABLE_S and near(told_s, plan.back_s - zero_s)


def is_outage(plan, length_s):
    return near(length_s, plan.outage[1] - plan.outage[0])


def followed_return(plan):
    return plan.first_s == NEVER[0] or (
        plan.outage[1] <= plan.first_s <= plan.outage[1] + 60 and not plan.has_other_cause
    )


CLAUSES = {
    r"The rolling update replaced (\d+) pods?\.": lambda p, n: (
        p.by_update and n == len(p.replaced_at_s)
    ),
    r"Something other than the lab replaced (\d+) pods?\.": lambda p, n: (
        not p.by_update and n == len(p.replaced_at_s)
    ),
    r"When Kafka returned after (\d+) s": lambda p, s: is_outage(p, s) and followed_return(p),
    r"While Kafka was away": lambda p: (
        p.outage[0] <= p.first_s <= p.last_s < p.outage[1] and not p.has_other_cause
    ),
    r"Starting (\d+) s before Kafka's outage of (\d+) s": lambda p, lead, s: (
        is_outage(p, s) and near(lead, p.outage[0] - p.first_s)
    ),
    r"Starting during Kafka's outage of (\d+) s": lambda p, s: (
        is_outage(p, s) and p.outage[0] <= p.first_s < p.outage[1]
    ),
    r"Starting (\d+) s after Kafka's outage of (\d+) s": lambda p, lag, s: (
        is_outage(p, s) and near(lag, p.first_s - p.outage[1])
    ),
    r"Without an injected fault": lambda p: p.outage == NEVER and not p.by_update,
    r"With no other fault": lambda p: p.outage == NEVER and p.by_update,
    r"(\d+) nodes? ran short of CPU \(longest lease gap \d+ s\)": lambda p, n: (
        p.starved != NEVER
        and n == 1
        and (p.starved[0] >= min(p.first_s, p.outage[0]) or p.outage == NEVER)
    ),
    r"(\d+) nodes? became NotReady": lambda p, n: p.lost != NEVER and n == p.lost_nodes,
    r"(\d+) of (\d+) pods were evicted": lambda p, n, of: (
        n == p.evicted and PODS <= of <= PODS + len(p.replaced_at_s)
    ),
    r"Vault was down for (\d+) s": lambda p, s: (
        p.vault_down[1] < END and abs(s - (p.vault_down[1] - p.vault_down[0])) <= 2
    ),
    r"Vault was down for at least (\d+) s": lambda p, s: (
        p.vault_down[1] >= END and abs(s - (END - p.vault_down[0])) <= 2
    ),
    r"(\d+) of (\d+) user requests failed": lambda _, n, of: (n, of) == count_user_requests(),
    r"(\d+) of (\d+) deploys failed": lambda p, n, of: (n, of) == (count_failed_deploys(p), 60),
    r"nothing (?:else )?failed": lambda p: not p.failures,
    r"Nothing left its steady state in (\d+) s": lambda p, s: (
        not p.failures and p.starved == p.outage == NEVER and s == 240
    ),
    r"(\d+) nodes stayed Ready": lambda p, n: p.lost == NEVER and n == 7,
    r"1 link could not be judged": lambda p: p.agents_gone,
    r"no pod was evicted": lambda p: not p.evicted,
    # No plan makes Consul slow, so any other clause on it is wrong.
    r"Consul's p99 stayed below its threshold \((\d+)[.\d]* ms before, at most (\d+)[.\d]* ms after\)": lambda _, *p99: (
        max(p99) < 250
    ),
    r"(\d+) deploys succeeded": lambda p, n: p.failed_deploys == NEVER and n == 60,
    r"the system recovered (\d+) s after Kafka's return": lambda p, s: (
        p.back_s <= END - STABLE_S and near(s, p.back_s - p.outage[1])
    ),
    r"the system recovered (\d+) s after the first fault": lambda p, s: (
        p.outage == NEVER and recovered_after(p, s, 52)
    ),
    r"the system recovered (\d+) s after the start of the flood phase": lambda p, s: (
        not p.by_update and recovered_after(p, s, FLOOD)
    ),
    r"the system recovered (\d+) s before the start of the flood phase": lambda p, s: (
        not p.by_update and recovered_after(p, -s, FLOOD)
    ),
    r"the system may have recovered": lambda p: (
        END - STABLE_S <= p.back_s + 2 < END and not p.stopped_early
    ),
    r"the system (?:did not recover: at the end,|had not recovered by the end:)": lambda p: (
        p.back_s > END - 12 and not p.stopped_early
    ),
    r"the nodes(?=[a-zV, ]* had not returned)": lambda p: p.lost != NEVER and p.lost[1] > END - 12,
    r"the pods(?=[a-zV, ]* had not returned)|pods were missing": lambda p: (
        p.pods_missing_until_s > END
    ),
    r"Vault(?=[a-z, ]* had not returned)": lambda p: (
        p.vault_down != NEVER and p.vault_down[1] > END - 12
    ),
    r"deploys(?= had not returned)": lambda p: (
        p.failed_deploys != NEVER and p.failed_deploys[1] > END - 12
    ),
    r"had not returned to normal": lambda p: bool(p.failures),
}


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(60))
def test_every_clause_is_true_and_nothing_important_is_left_out(seed):
    plan = draw_plan(seed)
    summary = summarize_run(*write_story(plan).judged()).replace(NBSP, " ")
    summary = rest = re.sub(r"(?<=\d),(?=\d{3})", "", summary)
    for pattern, is_true in CLAUSES.items():
        for found in re.finditer(pattern, summary):
            assert is_true(plan, *map(int, found.groups())), (found[0], summary, plan)
        rest = re.sub(pattern, "", rest)
    assert re.fullmatch(r"(and|[ ,;:.])*", rest), (rest, summary)
    assert ("replaced" in summary) == bool(plan.replaced_at_s)
    assert ("Consul's p99" in summary) != plan.agents_gone
    assert ("Vault" in summary) == (plan.vault_down != NEVER)
    assert ("NotReady" in summary) == (plan.lost != NEVER)
    assert ("recover" in summary) == (
        bool(plan.failures) and (not plan.stopped_early or "system recovered" in summary)
    )
    if plan.failures and not plan.replaced_at_s and followed_return(plan):
        assert summary.startswith("When Kafka returned")


def test_a_new_pod_that_the_heal_takes_back_is_no_replacement():
    story = (
        platform()
        .add(52, "fault", fault="rolling-update", change="injected")
        .add(90, "fault", fault="rolling-update", change="healed")
    )
    for at_s, pod, change in (
        (55, "a", "created"),
        (65, "app-00", "terminating"),
        (85, "b", "created"),
        (89, "b", "terminating"),
    ):
        story.add(at_s, "pod", pod=pod, change=change)
    assert summarize_run(*story.judged()).startswith(
        "The rolling update replaced 1 pod. Nothing left"
    )


@pytest.mark.slow
@pytest.mark.parametrize(
    ("kind", "name"),
    [("fault", "churn-pods"), ("action", "new-gossip-key"), ("action", "scale-app")],
)
def test_pods_that_a_step_of_the_lab_changes_are_not_named(kind, name):
    story = platform().add(100, "pod", pod="app-00", change="terminating")
    assert summarize_run(*story.judged()).startswith("Something other than the lab deleted 1 pod.")
    story.add(90, kind, change="started", number=1, step=None, **{kind: name})
    assert "other than the lab" not in summarize_run(*story.judged())
