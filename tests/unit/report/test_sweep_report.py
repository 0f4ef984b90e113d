"""The tables, the CSV file and the page of a sweep show only what conclusive runs have measured."""

import csv
import io
import re

import pytest

from lab.checkers.judge import judge
from lab.checkers.neighbour import NeighbourVerdict
from lab.checkers.pool import MemberTime
from lab.checkers.shippers import ShipperResult
from lab.checkers.verdict import Verdict
from lab.core.formatting import NBSP
from lab.report.sweep.attempts import Attempt
from lab.report.sweep.page import all_figures, lay_out_plot, render_page
from lab.report.sweep.repeats import summarize_repeats
from lab.report.sweep.tables import render_csv, render_markdown
from tests.support.attempts import one_per_round
from tests.support.histories import baseline, cascade, with_link
from tests.support.pools import pool

BASELINE = baseline().verdict()
CALM = next(figure for figure in all_figures() if figure.name == "calm_after_s")


def lost(at_s: float) -> Verdict:
    return with_link(BASELINE, 3, status="fired", fired_at_s=at_s)


def calm(after_s: float | None, neighbour: NeighbourVerdict | None = None, **fields) -> Verdict:
    return BASELINE.model_copy(
        update={
            "evidence": BASELINE.evidence.model_copy(
                update={"pool": pool(after_s, **fields), "neighbour": neighbour}
            )
        }
    )


def columns(*arms: list[Verdict]) -> dict[str, list[str]]:
    """Return the columns of the last table by title, and those of the CSV file by name."""
    runs = {(str(number),): verdicts for number, verdicts in enumerate(arms)}
    table = render_markdown(["arm"], one_per_round(runs)).replace(NBSP, " ").split("\n\n")
    table = [part for part in table if part.startswith("| arm")][-1]
    rows = [line[2:-2].split(" | ") for line in table.splitlines() if "---" not in line]
    lines = list(csv.reader(io.StringIO(render_csv(["arm"], one_per_round(runs)))))
    return {title: cells for part in (rows, lines) for title, *cells in zip(*part, strict=True)}


def test_each_row_says_how_often_a_link_fired_and_when_of_the_runs_with_a_clear_result() -> None:
    unknown = lost(5).model_copy(update={"verdict": "unknown", "as_expected": False})
    table = columns(
        [*map(lost, (70, 90, 80, 71, 72)), BASELINE, unknown], [lost(60)], [unknown], []
    )
    assert table["3 Nodes NotReady"] == [
        "5 of 6 (35 to 100 %), 72 s (70 s to 90 s)",
        "1 of 1 (2 to 100 %), 60 s",
        "-",
        "-",
    ]
    assert table["runs"] == ["6", "1", "0", "0"]
    assert table["unknown, not counted"] == ["1", "0", "1", "0"]
    assert (
        table["held"]
        == table["as expected"]
        == ["6 of 6 (54 to 100 %)", "1 of 1 (2 to 100 %)", "-", "-"]
    )
    assert (table["link_3"][4:7], table["link_3_at_s"][4:7]) == (
        ["fired", "quiet", ""],
        ["72", "", ""],
    )


def test_an_unknown_run_is_in_no_pool_table_plot_or_summary() -> None:
    runs = [
        calm(10),
        with_link(calm(99), 3, status="fired", fired_at_s=5.0).model_copy(
            update={"verdict": "unknown"}
        ),
    ]
    assert columns(runs)["calm after the last kill, s"] == ["10 (10 to 10)"]
    page = render_page(
        "poison",
        [],
        [],
        {(): [Attempt(f"round {number}", run) for number, run in enumerate(runs, 1)]},
    )
    assert ('title="round 1' in page, 'title="round 2' in page, "1 not counted" in page) == (
        True,
        False,
        True,
    )
    assert all(
        line.endswith("fired in 0 of 1 (0 to 98 %)")
        for line in summarize_repeats(runs)
        if "link 3" in line
    )


def test_logs_are_behind_until_they_are_back_and_undelivered_if_lost_or_waiting() -> None:
    late = [
        [with_link(cascade().verdict(), 1, recovered_at_s=back_s, evidence={})]
        for back_s in (200.0, None)
    ]
    table = columns([BASELINE], *late, [with_link(BASELINE, 1, status="unknown")])
    assert (table["logs behind for"], table["logs_behind_s"]) == (
        ["0 s", "148 s", "not seen", "-"],
        ["0", "148", "inf", ""],
    )
    assert table["lines_undelivered_share"] == ["0", "0.1", "0.1", "0"]
    assert (table["lines_lost_share"][1], table["lines_waiting_share"][1]) == ("0.075", "0.025")


def test_a_figure_that_no_run_has_gets_no_column() -> None:
    table = columns([judge(baseline().stop(1).history(), None)])
    assert {(figure.title in table, *table[figure.name]) for figure in all_figures()} == {
        (False, "")
    }


def test_a_pool_that_was_never_calm_counts_as_later_than_its_last_unrest() -> None:
    restless = calm(
        None, restless_until_s=230, false_positives=MemberTime(peak=2, member_s=12, at_end=1)
    )
    table = columns([*[restless] * 3, calm(50), calm(60)], [calm(None)], [BASELINE])
    assert table["calm after the last kill, s"] == [
        ">230 (50 to >230)",
        "not seen (not seen to not seen)",
        "-",
    ]
    assert (table["level"], table["running, but failed for a server, member-s"]) == (
        ["94%", "0%", "-"],
        ["12 (12 to 12)", "-", "-"],
    )
    assert table["calm_after_s"] == ["inf", "inf", "inf", "50", "60", "inf", ""]


def test_neighbours_have_a_table_of_their_own() -> None:
    common = {"pool": "shared", "reason": "-", "links": [], "after_the_kills": pool(40, phantoms=7)}
    states = enumerate(("poisoned", "poisoned", "unknown"))
    table = columns(
        [
            calm(8, NeighbourVerdict(condition=state, held_for_failed=count, **common))
            for count, state in states
        ]
    )
    assert (table["condition"], table["returns of dead members"]) == (
        ["poisoned 2 of 3 (9 to 100 %), unknown 1 of 3 (0 to 91 %)"],
        ["7 (7 to 7)"],
    )
    assert (table["neighbour_held_for_failed"], table["neighbour_phantoms"], table["phantoms"]) == (
        ["0", "1", "2"],
        ["7"] * 3,
        ["0"] * 3,
    )


def test_simulated_runs_are_labelled_and_have_a_digest() -> None:
    runs = {
        ("30",): [Attempt("seed 7", BASELINE, simulation={"seed": "7", "history_sha256": "abc"})]
    }
    assert "SIMULATED" in render_markdown(["pods"], runs, simulated=True)
    assert re.match(
        "pods,seed,history_sha256,verdict,.*\n30,7,abc,held,",
        render_csv(["pods"], runs, simulated=True),
    )


def test_no_name_of_an_arm_breaks_a_table_or_becomes_a_formula() -> None:
    arms = {(name,): [BASELINE] for name in ("a | b", "+1 pod", "=1+1\nx", "-1")}
    assert all(
        row in render_markdown(["arm"], one_per_round(arms))
        for row in (r"| a \| b | 1 |", "| =1+1 x | 1 |")
    )
    assert [
        row["arm"] for row in csv.DictReader(io.StringIO(render_csv(["arm"], one_per_round(arms))))
    ] == [
        "a | b",
        "'+1 pod",
        "'=1+1\nx",
        "-1",
    ]


def test_a_run_is_drawn_at_its_value_and_a_censored_run_at_the_right_edge() -> None:
    arms = {("old",): (50, 10, 20, 30, 40), ("restless",): (10, None), ("new",): ()}
    old, restless, new = lay_out_plot(
        CALM,
        {arm: [Attempt("run", calm(after_s)) for after_s in times] for arm, times in arms.items()},
    )["rows"]
    assert (old["middle"], old["band"], old["label"]) == (56.4, (18.8, 75.2), "30 (10 to 50)")
    assert [(dot["x"], dot["open"]) for dot in restless["dots"]] == [(18.8, False), (100, True)]
    assert (new["dots"], new["band"], new["label"]) == ([], None, "-")
    assert lay_out_plot(CALM, {(): [Attempt("run", calm(0)), Attempt("run", BASELINE)]}) is None


@pytest.mark.parametrize("is_simulated", [False, True])
def test_the_page_names_arms_and_links_to_their_reports(is_simulated: bool) -> None:
    runs = {
        ("old",): [Attempt("round 1", with_link(lost(70), 4, status="unknown"))],
        ("<new>",): [Attempt("round 1", calm(None), "a.html")],
    }
    page = render_page("poison", ["steady_s=20"], ["arm"], runs, simulated=is_simulated)
    assert all(
        part in page
        for part in (
            "poison, 2 variants compared",
            "steady_s=20",
            "&lt;new&gt;",
            '"a.html" title="round 1: not before the run ended"',
        )
    )
    assert 'style="--share:1.0">1 of 1<small>2\u2013100 %</small></td><td>-</td>' in page
    assert ("simulated" in page.split("</style>")[1]) == is_simulated
    assert "lab sweep" not in page


def test_each_shipper_has_its_own_loss() -> None:
    def result(name, delivered):
        return ShipperResult.model_construct(
            shipper=name, written=100, delivered=delivered, lost=100 - delivered
        )

    runs = {
        ("a",): [
            BASELINE.model_copy(update={"shippers": [result("own", 60), result("filebeat", 100)]})
        ]
    }
    assert "| own | 40 % |\n| filebeat | 0 % |" in render_markdown(
        ["arm"], one_per_round(runs)
    ).replace(NBSP, " ")
    (row,) = csv.DictReader(io.StringIO(render_csv(["arm"], one_per_round(runs))))
    assert (row["lines_undelivered_share own"], row["lines_undelivered_share filebeat"]) == (
        "0.4",
        "0",
    )


def test_the_achieved_multiple_and_the_throttling_are_in_the_table_unless_the_run_is_unknown() -> (
    None
):
    verdicts = {
        1.27: BASELINE,
        1.22: BASELINE,
        3: BASELINE.model_copy(update={"verdict": "unknown"}),
    }
    common = {
        "app_cap_cores": 0.1,
        "asked_multiple": 1.25,
        "core_throttled_share": 0.07,
        "fixed": False,
    }
    runs = {
        ("a",): [
            Attempt("run", verdict, sizing=common | {"achieved_multiple": multiple})
            for multiple, verdict in verdicts.items()
        ]
    }
    assert "| a | adjusted | 0.1 | 1.25 | 1.22 to 1.27 | 7 % |" in render_markdown(
        ["arm"], runs
    ).replace(NBSP, " ")
    rows = csv.DictReader(io.StringIO(render_csv(["arm"], runs)))
    assert [(row["achieved_multiple"], row["core_throttled_share"]) for row in rows] == [
        ("1.27", "0.07"),
        ("1.22", "0.07"),
        ("", ""),
    ]


def test_the_name_of_a_variant_cannot_add_html_to_the_table() -> None:
    assert "| &lt;img src=x> <5 |" in render_markdown(["arm"], {("<img src=x> <5",): []})


def test_no_name_of_an_arm_starts_html_in_the_table() -> None:
    arms = {("<script>a</script>",): [BASELINE], ("<img src=b>",): [BASELINE]}
    table = render_markdown(["<b>arm"], one_per_round(arms))
    assert "&lt;script>" in table.splitlines()[-1]
    assert re.findall("<[a-z/]", table) == []
