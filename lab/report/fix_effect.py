"""Compares runs with and without a fix: what the fix stopped, what users saw, and what it cost.

The terminal and the report both take their sentences and tables from here. Throughout, `fixed`
stands for the runs with the fix and `unfixed` for those without. There is one of each, unless the
runs were repeated, and `unfixed` may be empty.
"""

import os
import shlex
from collections.abc import Iterator, Sequence
from pathlib import Path

from lab.checkers.expectation import GROWING_BACKLOG
from lab.checkers.links import deploys_failed, lb_down, node_starved, nodes_not_ready
from lab.checkers.missed_links import LINKS_OF_RETURNING_NODES
from lab.checkers.result import LinkResult, Status, VerdictPart
from lab.checkers.verdict import Verdict
from lab.core.formatting import format_links, join_with_and, long_duration, number
from lab.experiments.fixes import BEST_FIXES, BEST_SIMULATED_FIXES, FIXES
from lab.history.sizing import CpuCaps, format_caps
from lab.report.chain_figures import (
    BACKLOG_GROWTH_FIGURE,
    COST_FIGURES,
    Figure,
    has_growing_backlog,
)
from lab.report.common_time import CommonTime
from lab.report.diff.rows import DiffRow, DiffTable
from lab.report.key_figures import KeyFigures
from lab.report.link_titles import link_titles
from lab.report.lost_lines import describe_extra_loss, with_lost_lines, worst_lost_share
from lab.report.recovery_count import has_collapsed
from lab.report.run.outcome import plain_outcome
from lab.report.sweep.link_table import conclusive_verdicts, format_figure_median, format_held_count
from lab.report.sweep.proportions import ERROR_RATE, compare_outcomes

FIX_FILE = "fix-effect.json"
ADVICE_PAGE = "docs/cascade/your-platform.md"

LINK_EFFECTS = {
    ("fired", "quiet"): "stopped",
    ("fired", "fired"): "not stopped",
    ("quiet", "fired"): "only with the fix",
}
"""A key is a link's status without the fix and with it. Any other pair has an unknown effect."""

_EXTRA_LOSS = "the run with the fix lost"

LOST_NODES_CAVEAT = (
    "The run ended before all lost nodes returned, and links 5 to 10 can still fire then. "
    "To see whether the fix stops them, raise recovery_s."
)


class FixEffect(VerdictPart):
    """Holds what a run with `--fix` stores in `FIX_FILE` about the run without the fix.

    Args:
        name: the name of the fixes.
        changes: what each fix does, such as "a produce quota on Kafka".
        drawbacks: what the fixes are known to cost.
        unfixed: the verdict of the run without the fixes, if there was one.
        common_time: compares the two runs if one is shorter.
        setting: says what the lab chose for the fix from a measurement.
        caps: the CPU caps with the fixes and without, if both runs were on kind.
        unfixed_folder: the folder of the run without the fixes, relative to that of this run. A
            simulated run without the fixes is not stored.
    """

    name: str
    changes: tuple[str, ...] = ()
    drawbacks: list[str]
    unfixed: list[Verdict]
    common_time: CommonTime | None = None
    setting: str = ""
    caps: tuple[CpuCaps | None, ...] = ()
    unfixed_folder: str | None = None

    @property
    def labels(self) -> tuple[str, ...]:
        """Return the heads of the runs' columns in a table."""
        return ("with the fix", "without") if self.unfixed else ("with the fix",)

    def diff_command(self, folder: Path) -> str | None:
        """Return the command that compares both runs, if the one without the fixes still exists."""
        if self.unfixed_folder is None:
            return None
        unfixed = os.path.normpath(folder / self.unfixed_folder)
        return shlex.join(["lab", "diff", unfixed, str(folder)]) if Path(unfixed).is_dir() else None


def judge_with_fix(effect: FixEffect, fixed: Verdict) -> Verdict:
    """Return the verdict of a run with a fix, which fails if the fix lost clearly more lines."""
    loss = _describe_extra_loss(effect, [fixed])
    if loss is None:
        return fixed
    return fixed.model_copy(update={"as_expected": False, "reasons": [loss, *fixed.reasons]})


def _describe_extra_loss(effect: FixEffect, fixed: Sequence[Verdict]) -> str | None:
    loss = describe_extra_loss(fixed, effect.unfixed)
    if loss is None:
        return None
    return f"{_EXTRA_LOSS} {loss} without it" if effect.unfixed else f"{_EXTRA_LOSS} {loss}"


def is_told_by_conclusion(reason: str) -> bool:
    """Return whether `conclusion_sentences` already gives this reason of a verdict."""
    return reason.startswith((_EXTRA_LOSS, GROWING_BACKLOG))


def conclusion_sentences(effect: FixEffect, fixed: Sequence[Verdict]) -> Iterator[str]:
    """Yield whether the platform held, what became of the logs, and what users saw."""
    outcome = describe_effect(effect.name, fixed, effect.unfixed)
    yield with_lost_lines(outcome, max(fixed, key=lambda run: worst_lost_share([run])))

    has_held = any(run.verdict == "held" for run in fixed)
    failure = "The fix fails nevertheless" if has_held else "In addition"
    if loss := _describe_extra_loss(effect, fixed):
        yield f"{failure}: {loss}."

    must_keep_up = [run for run in fixed if not run.expected.backlog_may_grow]
    growing_count = sum(has_growing_backlog(run) for run in must_keep_up)
    if growing_count:
        how_often = f" in {growing_count} of {len(fixed)} runs" if len(fixed) > 1 else ""
        # If the platform failed, the run cannot show that the shippers' rate is the cause.
        advice = " Let the shippers send faster than the app writes." if has_held else ""
        yield f"{failure}: {GROWING_BACKLOG}{how_often}.{advice}"

    if effect.changes:
        yield f"What the fix changes: {join_with_and(effect.changes)}."
    if len(fixed) == 1:
        yield describe_harm(fixed[0], effect.unfixed)
        yield from _caveats(effect, fixed[0])


def _caveats(effect: FixEffect, fixed: Verdict) -> Iterator[str]:
    """Yield the reasons why the figures of the two runs cannot be compared as they stand."""
    has_open_links = not set(LINKS_OF_RETURNING_NODES).issubset(_fired_links(fixed))
    if has_open_links and _ended_with_lost_nodes(fixed):
        yield LOST_NODES_CAVEAT
    for unfixed in effect.unfixed:
        if unfixed.doubts:
            yield f"The run without the fix is in doubt: {unfixed.doubts[0].reason}."


def describe_effect(name: str, fixed: Sequence[Verdict], unfixed: Sequence[Verdict]) -> str:
    """Say what the fix called `name` achieved, going by the conclusive runs only."""
    is_repeated = len(fixed) > 1
    fixed = conclusive_verdicts(fixed)
    unfixed = conclusive_verdicts(unfixed)

    if not fixed:
        return f"It is not known whether the whole platform holds with {name}."
    if is_repeated:
        return _describe_repeats(name, fixed, unfixed)

    control = unfixed[0] if unfixed else None
    if fixed[0].expected.limits_only:
        return _describe_limits(name, fixed[0], control)
    return _describe_pair(name, fixed[0], control)


def _describe_repeats(name: str, fixed: Sequence[Verdict], unfixed: Sequence[Verdict]) -> str:
    held_with = [run.verdict == "held" for run in fixed]
    held_without = [run.verdict == "held" for run in unfixed]
    advantage = compare_outcomes(held_with, held_without, ERROR_RATE)

    if advantage == 0:
        conclusion = f"These runs do not show that {name} helps"
    elif advantage < 0:
        conclusion = f"{name} made the collapse more frequent"
    elif all(held_with):
        conclusion = f"{name} prevented the collapse"
    else:
        conclusion = f"{name} made the collapse less frequent"

    return (
        f"{conclusion}: the platform held in {format_held_count(fixed)} of the runs with it, "
        f"and in {format_held_count(unfixed)} without."
    )


def _describe_limits(name: str, fixed: Verdict, unfixed: Verdict | None) -> str:
    def status(run: Verdict) -> str:
        return "kept" if run.verdict == "held" else "broken"

    result = f"The limits were {status(fixed)} with {name}"
    if unfixed is not None:
        result += f", and {status(unfixed)} without it"
    return f"{result}. They alone decide this experiment."


def _describe_pair(name: str, fixed: Verdict, unfixed: Verdict | None) -> str:
    if fixed.verdict != "held":
        fired = format_links(_fired_links(fixed))
        if plain_outcome(fixed) == "collapsed":
            return f"{name} did not prevent the collapse: {fired} fired."
        return f"The platform did not hold with {name}: {fired} fired."

    # Only a collapse without the fix can show that the fix prevented one.
    held = f"The platform held with {name}"
    if unfixed is None:
        return f"{held}. There is no conclusive run without it, so the fix may not be the reason."
    if unfixed.verdict == "held":
        return f"{held}, but also without it, so these runs do not show that it helps."
    if _ended_with_lost_nodes(fixed):
        return f"{held}, but it is uncertain whether it would have lasted."

    prevented = [link for link in _fired_links(unfixed) if fixed.link(link).status == "quiet"]
    return f"{name} prevented the collapse: {format_links(prevented)} fired only without it."


def link_effects(fixed: Verdict, unfixed: Sequence[Verdict]) -> list[tuple[LinkResult, str]]:
    """Return each link from the starved nodes on, with what the fix did to it, such as "stopped".

    A link is left out if it was quiet in both runs, or unmeasured in either.
    """
    if not unfixed:
        return []

    effects = []
    for link in fixed.links:
        statuses = (unfixed[0].link(link.link).status, _status_with_fix(fixed, link.link))
        is_informative = "unmeasured" not in statuses and statuses != ("quiet", "quiet")
        if link.link >= node_starved.LINK.number and is_informative:
            effects.append((link, LINK_EFFECTS.get(statuses, "unknown")))
    return effects


def _status_with_fix(fixed: Verdict, link: int) -> Status:
    """Return the status of a link, which is unknown if the run ended before it could fire."""
    status = fixed.link(link).status
    if status == "quiet" and link in LINKS_OF_RETURNING_NODES and _ended_with_lost_nodes(fixed):
        return "unknown"
    return status


def _ended_with_lost_nodes(run: Verdict) -> bool:
    lost_nodes = run.link(nodes_not_ready.LINK.number).as_measured()
    return lost_nodes.status == "fired" and lost_nodes.recovered_at_s is None


def _fired_links(run: Verdict) -> list[int]:
    return [result.link for result in run.links if result.status == "fired"]


def describe_harm(fixed: Verdict, unfixed: Sequence[Verdict]) -> str:
    """Give the failed requests and deploys and the users' p99, with the fix and without it."""
    figures = KeyFigures.from_verdict(fixed)
    if not figures.requests:
        return "It is not known whether users were harmed, because no requests were recorded."

    users_links = (lb_down.LINK.number, deploys_failed.LINK.number)
    if any(_status_with_fix(fixed, link) == "unknown" for link in users_links):
        harm = f"It is uncertain whether the fix spares the users: {_describe_failures(figures)}"
    elif figures.requests_failed or figures.deploys_failed:
        harm = f"Users were harmed: {_describe_failures(figures)}"
    elif figures.deploys:
        totals = f"{figures.requests:,} requests, {figures.deploys:,} deploys"
        harm = f"No request or deploy failed ({totals})"
    else:
        harm = f"None of {figures.requests:,} requests failed"
    sentences = [f"{harm}; the users' p99 was {figures.describe_users_p99()}."]

    for run in unfixed:
        control = KeyFigures.from_verdict(run)
        if control.requests:
            failures = _describe_failures(control)
            p99 = number(control.requests_ms_p99, "answer ms")
            sentences.append(f"Without the fix, {failures}, and the p99 was {p99}.")
    return " ".join(sentences)


def _describe_failures(figures: KeyFigures) -> str:
    requests = f"{figures.requests_failed:,} of {figures.requests:,} requests"
    if not figures.deploys:
        return f"{requests} failed"
    return f"{requests} and {figures.deploys_failed:,} of {figures.deploys:,} deploys failed"


def link_table(effect: FixEffect, fixed: Verdict) -> DiffTable:
    """Return the status of each of the `link_effects` with the fix and without it."""
    titles = link_titles([fixed, *effect.unfixed])
    rows = []
    for link, outcome in link_effects(fixed, effect.unfixed):
        without = effect.unfixed[0].link(link.link).status
        rows.append(DiffRow(f"{link.link} {titles[link.link]}", link.status, without, outcome))
    return DiffTable("What the fix stopped", rows, "effect")


def cost_table(effect: FixEffect, fixed: Sequence[Verdict], *, verbose: bool = True) -> DiffTable:
    """Return the costs for the users, then for the logs, and last the size of the nodes.

    Without `verbose`, the table has only what the sentences have not said, and nothing on the size.
    """
    rows = effect.common_time.rows() if effect.common_time and verbose else []
    are_requests_told = bool(rows) or (len(fixed) == 1 and not verbose)
    for figure in COST_FIGURES:
        if are_requests_told and figure.name.startswith("requests_"):
            continue
        if figure is BACKLOG_GROWTH_FIGURE and not verbose:
            continue
        if any(figure.of(run) is not None for run in fixed):
            medians = (_format_cost(figure, runs) for runs in (fixed, effect.unfixed))
            rows.append(DiffRow(figure.title, *medians))

    if effect.caps and verbose:
        caps = map(format_caps, effect.caps)
        backlogs = map(_format_backlog, (*fixed, *effect.unfixed))
        rows.append(DiffRow("largest backlog of logs", *backlogs))
        rows.append(DiffRow("caps in cores: app node, core node, Consul", *caps))
    return DiffTable("cost and sizing" if verbose else "cost", rows)


def _format_cost(figure: Figure, runs: Sequence[Verdict]) -> str:
    median = format_figure_median(figure, conclusive_verdicts(runs) or runs)
    return median.replace("not seen", "longer than the run")


def _format_backlog(run: Verdict) -> str:
    size = number(KeyFigures.from_verdict(run).backlog_bytes_max, "B")
    return f"{size} ({long_duration(run.backlog.written_s)})" if run.backlog else size


def cost_notes(
    effect: FixEffect, fixed: Sequence[Verdict], *, simulated: bool, verbose: bool = True
) -> Iterator[str]:
    """Yield the notes below the table of costs."""
    if effect.common_time and verbose:
        yield "The runs differ in length, so the table also compares the same period."
    if effect.setting and verbose:
        yield effect.setting
    if effect.drawbacks:
        yield f"known drawback: {'; '.join(effect.drawbacks)}"
    if len(fixed) == len(effect.unfixed) == 1:
        advice = "add --repeat 10" if simulated else "use lab sweep with the same options"
        yield f"This rests on one run of each. For more: {advice}."


def suggested_commands(verdict: Verdict, *, simulated: bool = False) -> list[tuple[str, str]]:
    """Return the commands that test the best fixes, each with its purpose.

    There are none unless the run is an expected collapse of `cascade`, and conclusive.
    """
    expects_cascade = verdict.experiment == "cascade" and verdict.expected.verdict == "deviated"
    if not expects_cascade or not has_collapsed(verdict) or verdict.is_inconclusive:
        return []

    if simulated:  # The simulator refuses --stop-early.
        command = "lab run cascade --world sim --fix {name}"
        names = BEST_SIMULATED_FIXES
    else:
        command = "lab run cascade --fix {name} --stop-early"
        names = BEST_FIXES
    return [(command.format(name=name), f"test a fix: {FIXES[name].description}") for name in names]
