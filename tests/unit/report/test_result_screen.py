"""The printed result tells a newcomer what failed, and why the users noticed."""

from lab.checkers.incident_clock import IncidentClock
from lab.checkers.node_losses import find_node_losses
from lab.live.figures import format_pod_counts
from lab.report.run.outcome import headline
from lab.report.run.pod_moves import describe_losses
from lab.report.run.state import RunTracker
from lab.report.run.why import explain_link
from tests.support.disturbances import lose_node
from tests.support.fix_runs import COLLAPSE
from tests.support.histories import platform
from tests.support.recordings import recorded
from tests.support.screens import result_text


def cascade_text(**layout):
    return " ".join(result_text(recorded("queries"), COLLAPSE, **layout).split())


def test_the_summary_says_where_the_evicted_pods_went_and_that_none_ran():
    assert (
        "After 15 evictions in all, 10 replacement pods went to worker4, the first node to return, "
        "and never became Ready. The evicted pods kept serving until a node returned; then the "
        "balancer's healthy backends fell from 10 to 0."
    ) in cascade_text()


def test_a_pod_that_waited_for_a_node_has_the_time_at_which_it_got_one():
    history = recorded("queries")
    lines = describe_losses(find_node_losses(history), IncidentClock.from_history(history).zero_s)
    assert "4 to worker4 (Pending until +122 s); 4 of these never became Ready" in " ".join(
        lines[2].split()
    )


def test_the_headline_names_what_failed_and_lost_lines_only_if_they_are_many():
    assert cascade_text().partition(". ")[0].endswith("nodes, Consul, Vault and deploys failed")

    logs = COLLAPSE.logs.model_copy(update={"lost": COLLAPSE.logs.written // 10})
    first_line = headline(COLLAPSE.model_copy(update={"logs": logs}))
    assert f"deploys failed; {logs.lost:,} log lines" in first_line


def test_the_plan_of_the_flood_and_the_evicted_replacements_need_verbose():
    for words in ("The flood was planned", "5 of their replacements"):
        assert (words in cascade_text(), words in cascade_text(verbose=True)) == (False, True)


def test_a_run_that_failed_says_why_below_its_headline():
    story = lose_node(platform(), 100, 130).asking(
        expected={"verdict": "deviated", "links": [3, 7]}
    )
    second_line = result_text(*story.judged()).splitlines()[1]
    assert second_line.startswith("  link 7 (Vault down) was expected to fire and did not")


def test_the_status_line_counts_the_pods_that_still_serve_on_lost_nodes():
    history = recorded("queries")
    at_s = IncidentClock.from_history(history).zero_s + 60
    tracker = RunTracker()
    for event in history.events:
        if event.at_s <= at_s:
            tracker.observe(event)
    assert format_pod_counts(tracker.snapshot(at_s)).startswith("10 serving, ")


def test_a_link_is_never_said_to_follow_one_that_fired_later():
    assert COLLAPSE.link(1).fired_at_s < COLLAPSE.link(0).fired_at_s
    answer = explain_link(recorded("queries"), COLLAPSE, 1).answer
    assert "together with link 0" in answer
