"""Says whether a fix prevented the collapse and what it cost, from runs with it and without it."""

from collections.abc import Iterator, Sequence

from lab.checkers.result import VerdictPart
from lab.checkers.verdict import Verdict
from lab.core import screen
from lab.core.formatting import join_with_and
from lab.report.chain_figures import COST_FIGURES, has_growing_backlog
from lab.report.common_time import CommonTime
from lab.report.recovery_count import has_collapsed
from lab.report.sweep.link_table import conclusive_verdicts, format_figure_median, format_held_count
from lab.report.sweep.proportions import ERROR_RATE, compare_outcomes

FIX_FILE = "fix-effect.json"


class FixEffect(VerdictPart):
    """Holds what the report of a run with `--fix` needs to compare it with the run without. It is stored in `FIX_FILE`.

    Args:
        name: of the fixes.
        drawbacks: what they are known to cost.
        unfixed: the verdict of the run without them, if there was one.
        common_time: compares the two runs if one is shorter.
        setting: says what the lab chose for the fix from a measurement.
    """

    name: str
    drawbacks: list[str]
    unfixed: list[Verdict]
    common_time: CommonTime | None = None
    setting: str = ""


def conclusion_lines(effect: FixEffect, fixed: Sequence[Verdict], *, simulated: bool, columns: int = screen.COLUMNS) -> list[str]:
    """Return whether the collapse was prevented, and at what cost, for a terminal."""
    conclusion = f"{'Simulated: ' if simulated else ''}{describe_effect(effect.name, fixed, effect.unfixed)}"
    notes = [f"  {note}" for note in cost_notes(effect, fixed, simulated=simulated)]
    opening = screen.wrap("\n".join([conclusion, *growing_backlog_lines(fixed)]), 0, columns)
    table = screen.table(cost_rows(fixed, effect.unfixed, effect.common_time), "  ", columns)
    return [*opening, *table, *(line for note in notes for line in screen.wrap(note, 2, columns))]


def cost_notes(effect: FixEffect, fixed: Sequence[Verdict], *, simulated: bool) -> Iterator[str]:
    """Yield the notes below the table of costs."""
    if effect.setting:
        yield effect.setting
    if effect.drawbacks:
        yield f"known drawback: {'; '.join(effect.drawbacks)}"
    if len(fixed) == len(effect.unfixed) == 1:
        yield f"This rests on one run of each. For more: {'add --repeat 10' if simulated else 'use lab sweep with the same options'}."


def describe_effect(name: str, fixed: Sequence[Verdict], unfixed: Sequence[Verdict]) -> str:
    """Return one sentence on the effect of a fix. Only a collapse without the fix can show that the fix prevented one."""
    several = len(fixed) > 1
    fixed, unfixed = conclusive_verdicts(fixed), conclusive_verdicts(unfixed)
    if not fixed:
        return f"It is not known whether {name} prevents the collapse, because the run with it cannot be judged."
    if several:
        return _describe_counts(name, fixed, unfixed)
    if fixed[0].expected.limits_only:
        results = ["kept" if run.verdict == "held" else "broken" for run in (fixed[0], *unfixed[:1])]
        without = f", and {results[1]} without it" if unfixed else ""
        return f"The limits were {results[0]} with {name}{without}. They alone decide this experiment."
    return _describe_pair(name, fixed, unfixed)


def _describe_pair(name: str, fixed: Sequence[Verdict], unfixed: Sequence[Verdict]) -> str:
    fired = _fired_links(fixed[0])
    if fixed[0].verdict != "held":
        quiet = sorted(link for run in unfixed for link in _fired_links(run) if fixed[0].link(link).status == "quiet")
        spared = f" Only without it, {_format_links(quiet)} fired too." if quiet else ""
        result = f"{name} did not prevent the collapse" if has_collapsed(fixed[0]) else f"The platform did not hold with {name}"
        return f"{result}: {_format_links(fired)} fired.{spared}"
    if not unfixed:
        return f"The platform held with {name}. There is no conclusive run without it, so the fix may not be the reason."
    if unfixed[0].verdict == "held":
        return f"The platform held with {name}, but also without it, so these runs do not show that it helps."
    prevented = [link for link in _fired_links(unfixed[0]) if fixed[0].link(link).status == "quiet"]
    return f"{name} prevented the collapse: {_format_links(prevented)} fired only without it."


def growing_backlog_lines(fixed: Sequence[Verdict]) -> Iterator[str]:
    """Yield a sentence if the platform held with the fix, but the run failed because its shippers fell further behind."""
    held = [run for run in fixed if run.verdict == "held" and not run.expected.backlog_may_grow]
    if growing := sum(map(has_growing_backlog, held)):
        runs = f" in {growing} of {len(fixed)} runs" if len(fixed) > 1 else ""
        yield f"The fix fails nevertheless: the backlog of logs kept growing{runs}. Let the shippers send faster than the app writes."


def cost_rows(fixed: Sequence[Verdict], unfixed: Sequence[Verdict], common: CommonTime | None = None) -> list[list[str]]:
    """Return a table of the figures that a fix could make worse, with its head, or nothing if the runs have none."""
    sides = {"with the fix": conclusive_verdicts(fixed), "without": conclusive_verdicts(unfixed)}
    sides = {title: runs for title, runs in sides.items() if runs}
    figures = [figure for figure in COST_FIGURES if any(figure.of(run) is not None for run in conclusive_verdicts(fixed))]
    common_rows = common.rows() if common and len(sides) == 2 else []
    rows = [
        ["cost", *sides],
        *common_rows,
        *(
            [figure.title, *(format_figure_median(figure, runs).replace("not seen", "longer than the run") for runs in sides.values())]
            for figure in figures
            if not (common_rows and figure.name == "requests_ms_p99")
        ),
    ]
    return rows if figures else []


def _describe_counts(name: str, fixed: Sequence[Verdict], unfixed: Sequence[Verdict]) -> str:
    held, held_without = ([run.verdict == "held" for run in runs] for runs in (fixed, unfixed))
    conclusion = {
        1: f"{name} {'prevented the collapse' if all(held) else 'made the collapse less frequent'}",
        0: f"These runs do not show that {name} helps",
        -1: f"{name} made the collapse more frequent",
    }[compare_outcomes(held, held_without, ERROR_RATE)]
    return (
        f"{conclusion}: the platform held in {format_held_count(fixed)} of the runs with it, and in {format_held_count(unfixed)} without."
    )


def _fired_links(verdict: Verdict) -> list[int]:
    return [result.link for result in verdict.links if result.status == "fired"]


def _format_links(links: Sequence[int]) -> str:
    return f"{'link' if len(links) == 1 else 'links'} {join_with_and([str(link) for link in links])}"
