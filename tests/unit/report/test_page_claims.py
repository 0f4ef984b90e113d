"""Tests that each part of a page says only what was measured, and says it where a reader looks."""

import html
import re
import xml.etree.ElementTree as ET

import pytest

from lab.backends.judging import JudgedRun
from lab.core.errors import Refused
from lab.report.diff.page import render_diff_page
from lab.report.diff.sides import align_run, overlay_charts
from lab.report.panels import build_panels
from lab.report.run.board import status_board_context
from lab.report.run.page import render_report
from lab.report.run.state import RunTracker
from lab.report.run.tables import link_table_row
from lab.report.run.why import CAUSE_CAVEAT
from lab.report.sweep.attempts import Attempt
from lab.report.sweep.page import render_page
from tests.support import histories
from tests.support.histories import APP_NODES, END, FLOOD, baseline, cascade, contained, with_link

pytestmark = pytest.mark.slow


def text_of(page, begin, end):
    part = page[page.index(begin) :]
    return " ".join(html.unescape(re.sub(r"<[^>]*>", " ", part[: part.index(end)])).split())


def top_of(story):
    return text_of(render_report(*story.judged()), "<header", "</header>")


def sides_of(*stories):
    return [
        align_run(name, name, *story.judged()) for name, story in zip("AB", stories, strict=True)
    ]


@pytest.mark.parametrize(
    ("story", "expected", "reason"),
    [
        (
            cascade,
            {"verdict": "held"},
            "links 3 to 6 fired, although the platform was expected to hold",
        ),
        (baseline, {"verdict": "deviated"}, "no link from 3 on fired"),
        (
            baseline,
            {"verdict": "deviated", "links": [2, 3, 4, 5]},
            "links 4 and 5 did not fire either",
        ),
    ],
)
def test_run_that_did_not_pass_says_why_at_its_top(story, expected, reason):
    assert reason in top_of(story().asking(expected=expected))


def test_expected_collapse_is_not_called_a_pass_and_has_no_reason():
    top = top_of(cascade())
    assert "failure reproduced" in top
    assert "run passed" not in top
    assert "Reason" not in top


def test_note_on_causes_stands_below_each_list_of_causes_and_nowhere_else():
    page = html.unescape(render_report(*cascade().judged()))
    lists = re.findall(r'<details class="path">.*?</details>', page)
    assert all(CAUSE_CAVEAT in causes for causes in lists)
    assert page.count(CAUSE_CAVEAT) == len(lists) > 0


def test_event_after_a_link_did_not_lead_to_it():
    history, verdict = cascade().judged()
    link = verdict.link(3)
    before = next(event for event in history.events if event.at_s >= link.fired_at_s - 5)
    after = next(event for event in history.events if event.at_s >= link.fired_at_s + 2)
    row = link_table_row(link, verdict.links, [after, before], 0)
    assert [seq for seq, _, _ in row["path"]] == [before.seq]


def test_chart_of_pods_also_counts_those_that_serve():
    history = cascade().with_platform().history()
    [panel] = [panel for panel in build_panels(history) if panel.id == "pods"]
    counts = {
        line.label: next(point.value for point in line.unstacked_points if point.at_s >= 135)
        for line in panel.lines
    }
    assert counts["running"] < counts["serving"]


@pytest.mark.parametrize(("flood_ms", "is_slow"), [(1800.0, True), (40.0, False)])
def test_slow_answers_are_not_drawn_as_healthy(tmp_path, flood_ms, is_slow):
    folder = histories.store(baseline().history(), tmp_path / "run")
    rows = [
        f"{at_s},steady,page,{flood_ms if at_s > FLOOD else 6},200\n" for at_s in range(10, 280)
    ]
    (folder / "requests.csv").write_text("at_s,profile,name,latency_ms,status\n" + "".join(rows))
    row = re.search(
        r'<div class="lane requests">.*?</div>', JudgedRun.read(folder).page(), re.DOTALL
    )[0]
    assert ('class="slow"' in row, "slow: p99 1.8" in row) == (is_slow, is_slow)


def with_kubelet_cpu(story, starved_cores):
    for node in APP_NODES:
        cores = starved_cores if node == APP_NODES[0] else 0.02
        story.during("system_services_cpu_cores", node, (FLOOD, END), cores, 0.02)
        story.series("sidecar_cpu_cores", node, histories.constant(0.01))
    return story


def test_diff_draws_the_cpu_of_the_most_starved_kubelet():
    sides = sides_of(with_kubelet_cpu(cascade(), 0.003), with_kubelet_cpu(contained(), 0.02))
    [(chart, legend)] = [each for each in overlay_charts(sides) if each[0].id == "services"]
    assert [row["peak"].split() for row in legend] == [["15", "%"], ["100", "%"]]
    assert "worker2" not in chart.note


def test_diff_names_the_run_of_a_bound_that_is_not_shared():
    stories = [cascade().asking(shape={"node_grace_period_s": grace_s}) for grace_s in (20, 40)]
    [chart] = [chart for chart, _ in overlay_charts(sides_of(*stories)) if chart.id == "lease"]
    assert chart.bound == (20, "A: NotReady after 20 s")


def test_diff_begins_with_the_fix_and_the_settings_that_the_user_changed():
    def run(weight, backlog_s, command):
        story = cascade().asking(shape={"pods_weight": weight}, workload={"backlog_s": backlog_s})
        settings = {"calibrated_values": {"workload.backlog_s": backlog_s}}
        return story.opened(command=command, settings=settings)

    fixed = run(3, 610, "lab run cascade --fix kubelet-weight")
    page = render_diff_page(*sides_of(run(120, 670, "lab run cascade"), fixed))
    top = text_of(page, "<h1>", "</header>")
    assert top == (
        "cascade, without and with kubelet-weight Changed from A to B: shape.pods_weight 120 → 3."
    )


def test_sweep_says_that_the_logs_never_caught_up():
    verdict = with_link(baseline().verdict(), 1, status="fired", fired_at_s=50, recovered_at_s=None)
    page = render_page("cascade", [], ["arm"], {("a",): [Attempt("round 1", verdict)]})
    assert (
        text_of(page, "<h3>logs behind for", "</figure>")
        == "logs behind for a still behind at the end"
    )


def board_at(story, at_s, links=()):
    history = story.history()
    tracker = RunTracker()
    for event in history.events:
        if event.at_s <= at_s:
            tracker.observe(event)
    return status_board_context(history, tracker.snapshot(at_s), links)


@pytest.mark.parametrize(
    ("firing", "title"),
    [([4, 5], "Not recovered yet"), ([2, 3, 4], "Nodes NotReady"), ([3, 6], "Consul slow")],
)
def test_board_says_that_the_platform_fails_only_if_a_service_does(firing, title):
    links = [link for link in cascade().verdict().links if link.link in firing]
    links = [link.model_copy(update={"recovered_at_s": None}) for link in links]
    assert board_at(cascade(), 200, links)["headline"].title == title


def test_board_has_no_countdown_that_would_jump_back():
    long_steady = baseline().asking(steady_s=20)
    assert board_at(long_steady, 15)["plan"]["phase_end"] == "ends in 0:10"
    for board in (board_at(long_steady, 40), board_at(baseline().asking(hold=True), 200)):
        assert board["plan"]["left"] is None
        assert not board["plan"]["phase_end"].startswith("ends in")


def test_image_keeps_the_users_text_as_text_and_says_that_a_run_is_simulated(tmp_path):
    limit = {"name": "<script>&\x07", "series": "agent_read_ms", "max": 1}
    story = cascade().asking(limits=[limit]).opened(world="simulated")
    run = JudgedRun.read(histories.store(story.history(), tmp_path / "run"))

    image = ET.fromstring(run.export("svg")["overview.svg"])  # The lab wrote it.
    texts = [element.text for element in image.iterfind(".//{*}text")]
    assert {"Limit: <script>&", "Nodes", "4 became NotReady"} <= set(texts)
    assert "(simulated)" in texts[0]


def test_run_without_samples_has_no_image(tmp_path):
    run = JudgedRun.read(histories.store(baseline().stop(0.5).history(), tmp_path / "run"))
    with pytest.raises(Refused, match="ended before anything was measured"):
        run.export("png")
