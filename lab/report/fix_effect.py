"""Compares runs with and without a fix: what it stopped, what users saw, and what it cost."""

from collections.abc import Iterator, Sequence
from dataclasses import astuple

from lab.checkers.links import deploys_failed, lb_down, node_starved, nodes_not_ready
from lab.checkers.missed_links import LINKS_OF_RETURNING_NODES
from lab.checkers.result import LinkResult, Status, VerdictPart
from lab.checkers.verdict import Verdict
from lab.core import screen
from lab.core.formatting import NBSP, format_links, long_duration, number
from lab.experiments.fixes import BEST_FIXES, BEST_SIMULATED_FIXES, FIXES
from lab.history.sizing import CpuCaps
from lab.report.chain_figures import COST_FIGURES, has_growing_backlog
from lab.report.common_time import CommonTime
from lab.report.key_figures import KeyFigures
from lab.report.recovery_count import has_collapsed
from lab.report.sweep.link_table import conclusive_verdicts, format_figure_median, format_held_count
from lab.report.sweep.proportions import ERROR_RATE, compare_outcomes

FIX_FILE = "fix-effect.json"
ADVICE_PAGE = "docs/cascade/your-platform.md"
LINK_EFFECTS = {("fired", "quiet"): "stopped", ("fired", "fired"): "not stopped", ("quiet", "fired"): "only with the fix"}
"""This maps a link's status without the fix and with it to the effect of the fix. Any other effect is unknown."""
LOST_NODES_CAVEAT = (
    "The run ended before all lost nodes returned, and links 5 to 10 usually fire only then. "
    "To see whether the fix stops them, raise recovery_s."
)


class FixEffect(VerdictPart):
    """Holds what the report of a run with `--fix` needs to compare it with the run without. It is stored in `FIX_FILE`.

    Args:
        name: of the fixes.
        drawbacks: what they are known to cost.
        unfixed: the verdict of the run without them, if there was one.
        common_time: compares the two runs if one is shorter.
        setting: says what the lab chose for the fix from a measurement.
        caps: those of the run with the fixes and of the run without, if both ran on kind.
    """

    name: str
    drawbacks: list[str]
    unfixed: list[Verdict]
    common_time: CommonTime | None = None
    setting: str = ""
    caps: tuple[CpuCaps | None, ...] = ()


def conclusion_lines(effect: FixEffect, fixed: Sequence[Verdict], *, simulated: bool, columns: int = screen.COLUMNS) -> list[str]:
    """Return what the fix stopped, and at what cost, for a terminal."""
    conclusion = "\n".join(conclusion_sentences(effect, fixed))
    lines = screen.wrap(f"Simulated: {conclusion}" if simulated else conclusion, 0, columns)
    links_by_effect: dict[str, list[str]] = {}
    for link, outcome in link_effects(fixed[0], effect.unfixed) if len(fixed) == 1 else ():
        links_by_effect.setdefault(outcome, []).append(f"{link.link}{NBSP}({link.title})")
    lines += screen.table([(f"{outcome}:", ", ".join(links)) for outcome, links in links_by_effect.items()], "  ", columns)
    lines += screen.table(cost_rows(effect, fixed), "  ", columns)
    return lines + [line for note in cost_notes(effect, fixed, simulated=simulated) for line in screen.wrap(f"  {note}", 2, columns)]


def conclusion_sentences(effect: FixEffect, fixed: Sequence[Verdict]) -> Iterator[str]:
    """Yield whether the platform held, whether the shippers fell behind, and what users saw."""
    yield describe_effect(effect.name, fixed, effect.unfixed)
    held = [run for run in fixed if run.verdict == "held" and not run.expected.backlog_may_grow]
    if growing := sum(map(has_growing_backlog, held)):
        runs = f" in {growing} of {len(fixed)} runs" if len(fixed) > 1 else ""
        yield f"The fix fails nevertheless: the backlog of logs kept growing{runs}. Let the shippers send faster than the app writes."
    if len(fixed) == 1:
        yield describe_harm(fixed[0], effect.unfixed)
        yield from _caveats(effect, fixed[0])


def _caveats(effect: FixEffect, fixed: Verdict) -> Iterator[str]:
    """Yield the reasons why the figures of the two runs cannot be compared as they stand."""
    if _ended_with_lost_nodes(fixed):
        yield LOST_NODES_CAVEAT
    if effect.common_time:
        yield "The runs differ in length, so the table of costs also compares the same period."
    for unfixed in effect.unfixed:
        if unfixed.doubts:
            yield f"The run without the fix is in doubt: {unfixed.doubts[0].reason}."


def _ended_with_lost_nodes(run: Verdict) -> bool:
    lost_nodes = run.link(nodes_not_ready.LINK.number).as_measured()
    return lost_nodes.status == "fired" and lost_nodes.recovered_at_s is None


def _status_with_fix(fixed: Verdict, link: int) -> Status:
    """Return the status of a link, which is unknown if the run ended before it could fire."""
    status = fixed.link(link).status
    if status == "quiet" and link in LINKS_OF_RETURNING_NODES and _ended_with_lost_nodes(fixed):
        return "unknown"
    return status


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
        return f"It is not known whether the whole platform holds with {name}."
    if several:
        return _describe_counts(name, fixed, unfixed)
    if fixed[0].expected.limits_only:
        results = ["kept" if run.verdict == "held" else "broken" for run in (fixed[0], *unfixed[:1])]
        without = f", and {results[1]} without it" if unfixed else ""
        return f"The limits were {results[0]} with {name}{without}. They alone decide this experiment."
    return _describe_pair(name, fixed[0], unfixed[0] if unfixed else None)


def _describe_pair(name: str, fixed: Verdict, unfixed: Verdict | None) -> str:
    if fixed.verdict != "held":
        result = f"{name} did not prevent the collapse" if has_collapsed(fixed) else f"The platform did not hold with {name}"
        return f"{result}: {format_links(_fired_links(fixed))} fired."
    if unfixed is None:
        return f"The platform held with {name}. There is no conclusive run without it, so the fix may not be the reason."
    if unfixed.verdict == "held":
        return f"The platform held with {name}, but also without it, so these runs do not show that it helps."
    if _ended_with_lost_nodes(fixed):
        return f"The platform held with {name}, but it is uncertain whether it would have lasted."
    prevented = [link for link in _fired_links(unfixed) if fixed.link(link).status == "quiet"]
    return f"{name} prevented the collapse: {format_links(prevented)} fired only without it."


def link_effects(fixed: Verdict, unfixed: Sequence[Verdict]) -> list[tuple[LinkResult, str]]:
    """Return each link from the starved nodes on, and what the fix did to it. Links that were quiet in both runs are left out."""
    effects = []
    for link in fixed.links if unfixed else ():
        statuses = (unfixed[0].link(link.link).status, _status_with_fix(fixed, link.link))
        if link.link >= node_starved.LINK.number and "unmeasured" not in statuses and statuses != ("quiet", "quiet"):
            effects.append((link, LINK_EFFECTS.get(statuses, "unknown")))
    return effects


def describe_harm(fixed: Verdict, unfixed: Sequence[Verdict]) -> str:
    """Give the failed requests and deploys and the users' p99, with the fix and without it."""
    figures = KeyFigures.from_verdict(fixed)
    if not figures.requests:
        return "It is not known whether users were harmed, because no requests were recorded."

    users_links = (lb_down.LINK.number, deploys_failed.LINK.number)
    if any(_status_with_fix(fixed, link) == "unknown" for link in users_links):
        failures = f"It is uncertain whether the fix spares the users: {_count_failures(figures)}"
    elif figures.requests_failed or figures.deploys_failed:
        failures = f"Users were harmed: {_count_failures(figures)}"
    elif figures.deploys:
        totals = f"{figures.requests:,} requests, {figures.deploys:,} deploys"
        failures = f"No request or deploy failed ({totals})"
    else:
        failures = f"None of {figures.requests:,} requests failed"
    sentences = [f"{failures}; the users' p99 was {figures.describe_users_p99()}."]

    for control in map(KeyFigures.from_verdict, unfixed):
        if control.requests:
            p99 = number(control.requests_ms_p99, "answer ms")
            sentences.append(f"Without the fix, {_count_failures(control)}, and the p99 was {p99}.")
    return " ".join(sentences)


def _count_failures(figures: KeyFigures) -> str:
    requests = f"{figures.requests_failed:,} of {figures.requests:,} requests"
    if not figures.deploys:
        return f"{requests} failed"
    return f"{requests} and {figures.deploys_failed:,} of {figures.deploys:,} deploys failed"


def cost_rows(effect: FixEffect, fixed: Sequence[Verdict]) -> list[list[str]]:
    """Return the table of costs with its head, or nothing if the runs have no such figures.

    The users come first, then the logs, and last the size of the nodes.
    """
    sides = {"with the fix": fixed, "without": effect.unfixed}
    sides = {title: conclusive_verdicts(runs) or runs for title, runs in sides.items() if runs}
    figures = [figure for figure in COST_FIGURES if any(figure.of(run) is not None for run in fixed)]
    rows = [["cost and sizing", *sides]]
    if effect.common_time:
        rows += effect.common_time.rows()
        figures = [figure for figure in figures if not figure.name.startswith("requests_")]
    for figure in figures:
        medians = [format_figure_median(figure, runs) for runs in sides.values()]
        rows.append([figure.title, *(median.replace("not seen", "longer than the run") for median in medians)])
    if effect.caps:
        rows.append(["largest backlog of logs", *map(_format_backlog, [*fixed, *effect.unfixed])])
        rows.append(["caps in cores: app node, core node, Consul", *map(_format_caps, effect.caps)])
    return rows if len(rows) > 1 else []


def _format_caps(caps: CpuCaps | None) -> str:
    return ", ".join(number(cores or None) for cores in astuple(caps)) if caps else "none"


def _format_backlog(run: Verdict) -> str:
    size = number(KeyFigures.from_verdict(run).backlog_bytes_max, "B")
    return f"{size} ({long_duration(run.backlog.written_s)})" if run.backlog else size


def suggested_commands(verdict: Verdict, *, simulated: bool = False) -> list[tuple[str, str]]:
    """Return the commands that test the best fixes, each with its purpose, if this run is an expected collapse of `cascade`."""
    if (verdict.experiment, verdict.expected.verdict) != ("cascade", "deviated") or not has_collapsed(verdict):
        return []

    if simulated:  # The simulator refuses --stop-early.
        command = "lab run cascade --world sim --fix {name}"
        names = BEST_SIMULATED_FIXES
    else:
        command = "lab run cascade --fix {name} --stop-early"
        names = BEST_FIXES
    return [(command.format(name=name), f"test a fix: {FIXES[name].description}") for name in names]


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
