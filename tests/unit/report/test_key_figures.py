"""Tests that the terminal, the report, the comparison and the exports give the same figures and times for one run."""

import html
import re

import pytest
from prometheus_client.openmetrics.parser import text_string_to_metric_families

from lab.checkers.consul_latency import worst_p99_chart
from lab.checkers.incident_clock import IncidentClock
from lab.checkers.run_times import RunTimes
from lab.checkers.series import peak_value, samples_after_steady
from lab.core.formatting import NBSP, number
from lab.core.paths import project
from lab.report.diff import page as diff
from lab.report.diff.sides import align_run
from lab.report.exports.junit import export_junit
from lab.report.exports.openmetrics import openmetrics_text
from lab.report.exports.stored import StoredRun
from lab.report.exports.summary_metrics import summary_metrics
from lab.report.folder import read_and_judge
from lab.report.run.page import render_report
from lab.report.run.state import RunTracker
from lab.report.run.tables import format_peak
from lab.report.run.terminal import result_lines
from lab.report.run.why import explain_link
from tests.support.fix_runs import with_failures, with_users_p99
from tests.support.histories import END, FLOOD, OUTAGE, STEADY, baseline, cascade


def plain(text):
    return " ".join(html.unescape(text).replace(NBSP, " ").split())


def visible(page):
    return plain(re.sub(r"<[^>]*>", " ", page))


@pytest.fixture(scope="module")
def run():
    """Return a cascade in which requests and deploys failed, and Vault's outage ended."""
    return StoredRun("example", *read_and_judge(project() / "tests/data/recorded/queries"))


@pytest.fixture(scope="module")
def exported(run):
    """Return the samples of the exported summary, by their name and their labels other than those of the run."""
    families = text_string_to_metric_families(openmetrics_text(summary_metrics(run)).decode())
    own = ("link", "phase", "outcome")
    return {
        (
            sample.name.removeprefix("cascade_lab_"),
            *(sample.labels[name] for name in own if name in sample.labels),
        ): sample.value
        for family in families
        for sample in family.samples
    }


@pytest.fixture(scope="module")
def outputs(run):
    sides = [align_run(letter, "example", run.history, run.verdict) for letter in "AB"]
    report = render_report(run.history, run.verdict)
    return {
        "terminal": plain(" ".join(result_lines(run.history, run.verdict))),
        "report": visible(report.partition("<main>")[2].partition("</main>")[0]),
        "overview": visible(report.partition('id="overview"')[2].partition("</section>")[0]),
        "diff": plain(" ".join(diff.format_diff_text(*sides))),
        "diff's overview": visible(
            diff.render_diff_page(*sides).partition('id="overview-2"')[2].partition("</section>")[0]
        ),
        "junit": plain(b"".join(export_junit(run).values()).decode()),
    }


def test_consuls_p99_is_the_same_everywhere(run, exported, outputs):
    steady, peak = (
        plain(number(1000 * exported[f"consul_read_p99_{name}_seconds",], "answer ms"))
        for name in ("steady", "peak")
    )
    for name in ("terminal", "report", "junit"):
        rises = re.findall(r"p99 rose from (\S+ m?s) to (\S+ m?s)", outputs[name])
        assert (len(rises) >= 2, set(rises)) == (True, {(steady, peak)}), (
            name
        )  # The summary and link 6 both give it.
    assert all(f"{steady} → {peak}" in outputs[name] for name in ("overview", "diff's overview"))
    assert (
        f"Consul's p99, steady {steady} {steady} Consul's p99, peak {peak} {peak}"
        in outputs["diff"]
    )
    assert f"6 Consul slow {peak} {peak}" in outputs["diff"]
    times = RunTimes.from_history(run.history)
    assert (
        peak_value(samples_after_steady(worst_p99_chart(run.history, times), times))
        == exported["link_peak", "6"]
    )


def test_the_live_view_has_the_same_steady_p99_and_the_same_zero(run, exported):
    tracker = RunTracker()
    for event in run.history.events:
        tracker.observe(event)
    assert tracker.state.p99_steady_ms == pytest.approx(
        1000 * exported["consul_read_p99_steady_seconds",]
    )
    assert tracker.state.clock.zero_s == pytest.approx(exported["report_zero_seconds",], abs=0.5)


def test_vaults_outage_and_the_failures_are_the_same_everywhere(exported, outputs):
    outage = f"{exported['vault_outage_seconds',]:.0f} s"
    requests, deploys = (
        f"{failed:,.0f} of {failed + others:,.0f}"
        for failed, others in (
            (
                exported["user_requests", "after_steady", "failed"],
                exported["user_requests", "after_steady", "answered"],
            ),
            (exported["deploys", "failed"], exported["deploys", "succeeded"]),
        )
    )
    for name in ("terminal", "report", "junit"):
        assert (
            f"Vault was down for {outage}, {deploys} deploys failed and {requests} user requests failed"
            in outputs[name]
        )
    for name in ("overview", "diff's overview"):
        assert f"Vault down for {outage} Balancer's" in outputs[name]
        assert f"Users' requests {requests} failed Deploys {deploys} failed" in outputs[name]
        assert f"Nodes {exported['nodes_lost',]:.0f} became NotReady" in outputs[name]
    for row, value in (
        ("Vault's outage", outage),
        ("users' requests that failed", requests),
        ("deploys that failed", deploys),
    ):
        assert f"{row} {value} {value}" in outputs["diff"]


def test_people_read_times_from_kafkas_return_and_files_keep_the_run_clock(run, exported, outputs):
    assert exported["link_fired_at_seconds", "3"] == run.verdict.link(3).fired_at_s
    healed = run.history.first_event("fault", change="healed")
    assert exported["report_zero_seconds",] == pytest.approx(healed.at_s, abs=0.5)
    lost_s = exported["link_fired_at_seconds", "3"] - exported["report_zero_seconds",]
    assert f"Nodes NotReady fired at +{lost_s:.0f} s" in outputs["terminal"]
    assert f"Nodes NotReady fired +{lost_s:.1f} s" in outputs["report"]
    assert f"Nodes NotReady +{lost_s:.1f} s" in outputs["diff"]
    assert plain(explain_link(run.history, run.verdict, 3).answer).startswith(
        f"fired at +{lost_s:.1f} s"
    )


def with_fault(fault, *periods_s):
    story = baseline()
    for period_s in periods_s:
        for at_s, change in zip(period_s, ("injected", "healed"), strict=True):
            story.add(at_s, "fault", fault=fault, target="any", change=change)
    return story


@pytest.mark.parametrize(
    ("story", "zero_s", "event"),
    [
        (cascade, FLOOD, "Kafka's return"),
        (lambda: with_fault("partition-broker", (50, 58), (70, 110)), 110, "Kafka's last return"),
        (lambda: with_fault("pause-broker", (52, END + 1)), 52, "the first fault"),
        (lambda: with_fault("stress-node", (51, 200)), 51, "the first fault"),
        (baseline, FLOOD, "the start of the flood phase"),
        (
            lambda: baseline().drop_kind("phase", phase="flood"),
            OUTAGE,
            "the end of the steady phase",
        ),
        (lambda: baseline().stop(20), STEADY, "the start of the steady phase"),
    ],
)
def test_a_run_without_kafkas_return_names_another_zero(story, zero_s, event):
    assert IncidentClock.from_history(story().history()) == IncidentClock(zero_s, event)


def test_a_collapse_without_failed_requests_gives_the_users_p99(run):
    verdict = with_users_p99(with_failures(run.verdict, 0, 13), steady_ms=5, later_ms=1900)
    result = plain(" ".join(result_lines(run.history, verdict)))
    assert "; none of 1,000 user requests failed" in result
    assert "The users' p99 was 1.9 s, against 5 ms at rest." in result
    row = "Users' requests slow: p99 1.9 s 5 ms at rest; 0 of 1,000 failed"
    assert row in visible(render_report(run.history, verdict))


def test_a_collapse_with_few_failed_requests_gives_the_users_p99(run):
    verdict = with_users_p99(with_failures(run.verdict, 1, 13), steady_ms=5, later_ms=1900)
    summary = "The users' p99 was 1.9 s, against 5 ms at rest."
    assert summary in plain(" ".join(result_lines(run.history, verdict)))


def test_the_table_of_links_names_the_quantity_of_each_peak(run, outputs):
    for link in run.verdict.links:
        assert plain(f"{link.measure}: peak {format_peak(link)}") in outputs["report"]
