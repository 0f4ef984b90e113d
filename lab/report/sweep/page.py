"""Renders the page of a sweep: how often each link fired, and a plot of each figure with all runs, medians and intervals."""

import functools
import math
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from lab.checkers.verdict import Verdict
from lab.core.words import counted, number
from lab.report.chain_figures import FIGURES, Figure, formatted, formatted_median
from lab.report.sweep.link_table import broken_of, count_of, fired_of, held, limits_of, titles_of
from lab.report.sweep.order_statistics import median
from lab.report.sweep.pool_table import COLUMNS, figure_of
from lab.report.template import fill


@dataclass(frozen=True, slots=True)
class Shown:
    """One run.

    Args:
        name: label of its dot.
        verdict: its verdict.
        href: link to its report; "" if it has none.
    """

    name: str
    verdict: Verdict
    href: str = ""


Runs = Mapping[tuple[str, ...], Sequence[Shown]]


def render_page(experiment: str, changes: Sequence[str], fields: Sequence[str], runs: Runs, *, simulated: bool = False) -> str:
    """The page. Same input, same bytes.

    Args:
        experiment: its name.
        changes: `FIELD=VALUE` for all runs.
        fields: names of the varied fields.
        runs: runs for each combination of values.
        simulated: marks the page as simulated.
    """
    verdicts = [(", ".join(values) or "all runs", [run.verdict for run in arm_runs]) for values, arm_runs in runs.items()]
    every = [verdict for _, arm_runs in verdicts for verdict in arm_runs]
    links, limits = titles_of(every), limits_of(every)
    plots = [drawn for measure in measures() if (drawn := plot(measure, runs)) is not None]
    return fill(
        "sweep.html.j2",
        None,
        experiment=experiment,
        changes=", ".join(changes),
        fields=", ".join(fields),
        links=links,
        limits=limits,
        chain=[(arm, len(results), held(results), _cells(results, links, limits)) for arm, results in verdicts],
        plots=plots,
        total=len(every),
        simulated=simulated,
        title=f"{experiment}, {counted(len(runs), 'variant')} compared",
    )


def measures() -> list[Figure]:
    """The figures of the chain, then those of the pool."""
    of_pool = [Figure(title, name, "", functools.partial(_of_pool, path)) for title, name, path in COLUMNS]
    return [*FIGURES, *of_pool]


def plot(measure: Figure, runs: Runs) -> dict[str, Any] | None:
    """The plot of a figure; None if it is unknown or 0 in all runs."""
    values = {arm: [(run, value) for run in arm_runs if (value := measure.of(run.verdict)) is not None] for arm, arm_runs in runs.items()}
    finite = [value for arm_runs in values.values() for _, value in arm_runs if not math.isinf(value)]
    unseen = any(math.isinf(value) for arm_runs in values.values() for _, value in arm_runs)
    if not unseen and not any(finite):
        return None
    most = max(finite, default=0.0) or 1.0
    rows = [_row(", ".join(arm) or "all runs", arm_runs, most, measure.unit) for arm, arm_runs in values.items()]
    return {"title": measure.title, "most": number(most, measure.unit), "rows": rows}


def _row(arm: str, runs: Sequence[tuple[Shown, float]], most: float, unit: str) -> dict[str, Any]:
    """One arm in a plot: a dot for each run, the median, and its interval as start and width."""
    dots = [
        {"x": _x(value, most), "open": math.isinf(value), "words": f"{run.name}: {formatted(value, unit)}", "href": run.href}
        for run, value in runs
    ]
    mid = median([value for _, value in runs])
    band = mid and (_x(mid.low, most), round(_x(mid.high, most) - _x(mid.low, most), 2))
    return {"arm": arm, "dots": dots, "band": band, "middle": mid and _x(mid.middle, most), "words": formatted_median(mid, unit)}


def _cells(verdicts: Sequence[Verdict], links: Iterable[int], limits: Iterable[str]) -> list[dict[str, Any]]:
    """How often each link fired and each limit was broken; `share` is None without a clear result."""
    counts = [fired_of([verdict.link(link) for verdict in verdicts]) for link in links] + [broken_of(name, verdicts) for name in limits]
    return [{"words": count_of(count, clear), "share": count / clear if clear else None} for count, clear in counts]


def _x(value: float, most: float) -> float:
    """Percent of the plot's width; values that had not ended with the run are at the right edge."""
    return 100.0 if math.isinf(value) else round(94 * value / most, 2)


def _of_pool(path: str, verdict: Verdict) -> float | None:
    return figure_of(verdict.evidence.pool, path)
