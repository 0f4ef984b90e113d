"""The summary of a run contradicts none of its other figures, in recorded, simulated and made-up runs."""

import numpy as np
import pytest

from lab import api
from lab.core.paths import project
from lab.history.history import HISTORY_FILE
from lab.report.folder import read_and_judge
from tests.support.histories import APP_NODES, END, FLOOD, OUTAGE, PODS, cascade, contained
from tests.support.summary_checks import contradictions, told

RECORDINGS = [
    project() / "lab/examples/run",
    *sorted(
        history.parent
        for history in project().glob(f"tests/data/recorded/*/{HISTORY_FILE}.gz")
        if not history.parent.name.startswith("shipper-test")
    ),
]


@pytest.mark.slow
@pytest.mark.parametrize("folder", RECORDINGS, ids=lambda folder: folder.name)
def test_no_figure_of_a_recorded_run_contradicts_its_summary(folder):
    history, verdict = read_and_judge(folder)
    assert not contradictions(history, verdict), told(history, verdict)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(6))
def test_no_figure_of_a_simulated_run_contradicts_its_summary(seed, tmp_path):
    rng = np.random.default_rng(seed)
    settings = {
        "seed": seed,
        "workload.pods": int(rng.integers(8, 16)),
        "workload.backlog_nodes_share": float(rng.choice([0.2, 0.6, 1])),
        "shape.cap_multiple": float(rng.choice([2, 2.4, 4])),
        "rest_of_pool.members": int(rng.choice([0, 41_000])),
        "recovery_s": int(rng.choice([60, 300])),
    }
    run = api.run("cascade", world="sim", settings=settings, out=tmp_path / "run")
    assert not contradictions(run.history, run.verdict), told(run.history, run.verdict)


def through_balancer(story):
    return story.with_platform().asking(workload={"pods": PODS, "through": "balancer"})


def with_replacements(story, *changes):
    """Give the first pod that `contained` or `cascade` evicts a replacement with these later changes."""
    story.add(124.5, "pod", pod="new", change="created")
    story.add(124.6, "pod", pod="new", change="unschedulable")
    for at_s, change, node in changes:
        story.add(at_s, "pod", pod="new", change=change, node=node)
    return story


def test_the_pods_that_answer_count_although_their_kubelets_report_none():
    story = through_balancer(with_replacements(contained()))
    for number in range(PODS):
        story.add(
            150, "pod", pod=f"app-{number:02}", node=APP_NODES[number // 10], change="deleted"
        )
    history, verdict = story.during("lb_backends_live", "balancer", (150, 200), 3, PODS).judged()

    assert "the balancer's healthy backends fell from 50 to 3" in told(history, verdict)


@pytest.mark.parametrize(("story", "is_open"), [(cascade, True), (contained, False)])
def test_the_harm_to_users_is_open_while_evicted_pods_are_still_ending(story, is_open):
    story = story().during("pods_terminating", "lab", (124, END if is_open else 180), 10, 0)
    assert ("harm to users is not known" in told(*story.judged())) == is_open


@pytest.mark.parametrize(
    ("changes", "words"),
    [
        ([], "1 replacement pod stayed Pending"),
        ([(200, "deleted", "")], "1 replacement pod was deleted before becoming Ready"),
        ([(130, "scheduled", APP_NODES[4])], "went to worker6, and never became Ready"),
    ],
)
def test_only_a_replacement_that_still_waits_has_stayed_pending(changes, words):
    assert words in told(*with_replacements(contained(), *changes).judged())


def test_a_small_backlog_of_starved_nodes_does_not_prolong_the_flood():
    story = cascade()
    for node in APP_NODES:
        story.series(
            "log_backlog_bytes",
            node,
            lambda at_s: 400 if at_s < OUTAGE else 500_000 if at_s < 200 else 5_000,
        )
    assert story.link(1).recovered_at_s == 200


def test_elections_and_reads_without_a_leader_are_told():
    story = cascade().series("leader_changes", "servers", lambda at_s: 1 + 6 * (at_s > 150))
    story.during("consul_read_ms", "servers", (150, 173), None, 2, reason="500 No cluster leader")
    assert "(it held 6 leader elections; 23 reads found no leader)" in told(*story.judged())


def test_a_platform_that_moved_its_pods_and_recovered_has_not_collapsed():
    story = contained().with_platform()
    for number in range(10, 40):
        story.add(126, "pod", pod=f"app-{number}", change="evicting", node=APP_NODES[0])
    assert told(*story.judged()).startswith("The platform lost a part of its nodes")

    story.during("deploy_ms", "canary", (130, 150), None, 1800, every_s=4, reason="failed at token")
    assert told(*story.judged()).startswith("The platform collapsed")


def test_a_platform_that_lost_every_app_node_has_not_lost_a_part_of_them():
    story = contained()
    for node in APP_NODES[1:]:
        story.add(115, "node", node=node, ready="Unknown").add(140, "node", node=node, ready="True")
    assert told(*story.judged()).startswith("The platform lost all of its app nodes")


def test_with_a_broker_that_flaps_the_effects_date_from_its_first_outage():
    story = contained().drop_kind("fault", change="healed").drop_kind("step", step="release")
    story.add(200, "fault", fault="pause-broker", target="kafka", change="healed")
    story.series(
        "kafka_answer_ms",
        "broker",
        lambda at_s: None if OUTAGE <= at_s < FLOOD or 160 <= at_s < 200 else 4,
    )
    lag_s = story.link(6).fired_at_s - (FLOOD - 1)
    opening = f"Starting {lag_s:.0f} s after the first of Kafka's 2 outages of up to 45 s,"
    assert opening in told(*story.judged())
    assert "after Kafka's last return" in told(*story.judged())
