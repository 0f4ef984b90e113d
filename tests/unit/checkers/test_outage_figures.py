"""The length of an outage and the growth of the backlog are measured, and a sweep prints them with their range."""

import csv
import io

import numpy as np
import pytest

from lab.checkers.verdict import Verdict
from lab.core.formatting import NBSP
from lab.report.sweep.attempts import Attempt
from lab.report.sweep.page import render_page
from lab.report.sweep.tables import render_csv, render_markdown
from tests.support import histories
from tests.support.attempts import one_per_round
from tests.support.histories import APP_NODES, END, OUTAGE, RECOVERY

MUST_NOT_GROW = {"verdict": "held", "links": [], "backlog_may_grow": False}


def with_backlog(shape: histories.Shape, expected: dict = MUST_NOT_GROW) -> Verdict:
    """Judge a run whose nodes hold, and in which one node has this backlog after the steady phase."""
    story = histories.baseline().asking(expected=expected, hypothesis_links=[3, 4, 6])
    return story.series(
        "log_backlog_bytes", APP_NODES[0], lambda at_s: 500 if at_s < OUTAGE else shape(at_s)
    ).verdict()


def growing(at_s: float) -> float:
    return 20_000 * at_s


def test_a_growing_backlog_fails_only_a_run_that_forbids_it() -> None:
    verdict = with_backlog(growing)
    assert (verdict.verdict, verdict.as_expected) == ("held", False)
    assert "the backlog of logs kept growing by 20 kB/s" in verdict.reasons[0].replace(NBSP, " ")
    assert Verdict.from_json(verdict.to_json()) == verdict
    assert with_backlog(growing, {"verdict": "held", "links": []}).as_expected


@pytest.mark.parametrize(
    "shape",
    [
        lambda at_s: 5e6 - 1000 * at_s,
        lambda at_s: 2000 * at_s if at_s < RECOVERY + 40 else 500,
        lambda at_s: 400 * (at_s % 10),
    ],
    ids=["drains slowly", "drains after a pause", "flushes every ten seconds"],
)
def test_a_backlog_that_drains_passes(shape: histories.Shape) -> None:
    assert with_backlog(shape).as_expected


@pytest.mark.parametrize("seed", range(4))
def test_noise_neither_hides_a_growth_nor_makes_one(seed: int) -> None:
    noise = np.random.default_rng(seed)
    rate = seed % 2 * noise.uniform(500, 5000)
    verdict = with_backlog(lambda at_s: 1e6 + rate * at_s + noise.uniform(0, 4000))
    assert verdict.link(1).evidence["backlog_growth_bytes_per_s"] == pytest.approx(rate, rel=0.1)


def test_a_shipper_that_is_behind_before_the_fault_cannot_hide_its_growth() -> None:
    story = histories.baseline().asking(expected=MUST_NOT_GROW, hypothesis_links=[3, 4, 6])
    verdict = story.series(
        "log_backlog_bytes", APP_NODES[0], lambda at_s: 2e6 + growing(at_s)
    ).verdict()
    assert verdict.link(1).evidence["backlog_growth_bytes_per_s"] == pytest.approx(
        20_000, rel=0.01
    )  # The other nodes add noise.
    assert not verdict.as_expected


def test_growth_in_a_steady_phase_as_long_as_the_watch_is_no_noise() -> None:
    story = histories.baseline().asking(expected=MUST_NOT_GROW, hypothesis_links=[3, 4, 6])
    story.series("log_backlog_bytes", APP_NODES[0], growing).drop_kind("phase", phase="heal")
    verdict = story.add(RECOVERY + 60, "phase", phase="heal", state="begin").verdict()
    assert verdict.link(1).evidence["backlog_growth_bytes_per_s"] == pytest.approx(20_000, rel=0.01)


def test_a_draining_backlog_has_a_negative_growth() -> None:
    assert with_backlog(lambda at_s: 5e6 - 1000 * at_s).link(1).evidence[
        "backlog_growth_bytes_per_s"
    ] == pytest.approx(-1000, rel=0.05)


def test_a_backlog_without_samples_at_the_end_is_unknown() -> None:
    verdict = with_backlog(lambda at_s: growing(at_s) if at_s < END - 90 else None)
    assert (verdict.verdict, "unknown whether the backlog keeps growing" in verdict.reasons[0]) == (
        "unknown",
        True,
    )


def test_node_seconds_add_up_over_the_nodes_until_the_run_ends() -> None:
    assert histories.cascade().link(3).evidence["not_ready_node_s"] == (END - 112) + (190 - 118) + (
        222 - 141
    ) + (END - 150)
    assert histories.baseline().link(3).evidence["not_ready_node_s"] == 0


@pytest.mark.slow
@pytest.mark.parametrize(
    ("inactive_s", "failing_s", "outage_s"),
    [
        ((0, 0), (0, 0), 0),
        ((100, 102), (150, 154), 0),
        ((100, 140), (0, 0), 40),
        ((0, 0), (100, 130), 30),
        ((100, 140), (120, 160), 60),
        ((100, 120), (205, END), 105),
    ],
)
def test_vaults_outage_counts_each_second_once(
    inactive_s: tuple, failing_s: tuple, outage_s: float
) -> None:
    story = histories.platform().during(
        "vault_health_code", "vault-0", inactive_s, 429, 200, every_s=2
    )
    for target in ("vault-0", "vault-1"):
        story.during("vault_login_ms", target, failing_s, None, 30, every_s=6)
    assert story.link(7).evidence["outage_s"] == pytest.approx(outage_s, abs=min(outage_s, 4))


def test_a_sweep_prints_the_range_and_says_if_stored_runs_lack_a_quantity() -> None:
    held = histories.baseline().verdict()
    lost = [
        histories.with_link(held, 3, evidence={"not_ready_node_s": node_s})
        for node_s in (10, 20, 30, 40, 50, 60, 70, 80, 900)
    ]
    runs = {
        ("many",): lost,
        ("older",): [held, histories.with_link(held, 3, evidence={})],
        ("slow",): [with_backlog(growing)],
    }
    table = render_markdown(["arm"], one_per_round(runs))
    assert "| node-seconds NotReady | 50 (10 to 900) | 0, from 1 of 2 runs | 0 |" in table
    assert 'With "slow", the backlog of logs kept growing' in table
    plotted = {values: [Attempt("run", verdict) for verdict in arm] for values, arm in runs.items()}
    assert "<td>50 (10 to 900)</td>" in render_page("cascade", [], ["arm"], plotted)
    rows = list(csv.DictReader(io.StringIO(render_csv(["arm"], one_per_round(runs)))))
    assert [row["not_ready_node_s"] for row in rows[-4:]] == ["900", "0", "", "0"]
