"""Tells how far a setting can go before nodes are lost: as a sentence, as JSON, as JUnit XML, and as a page with all runs along an axis."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from lab.checkers.verdict import Verdict
from lab.core.words import counted, number
from lab.report.exports.junit import Case, Outcome, document
from lab.report.template import fill
from lab.studies.edge.estimate import Axis, Edge, estimate, runs_needed

LOST, STAYS_DOWN = 3, 10
"""The links that the two edges are about: nodes are lost, and the platform does not recover by itself."""

TICKS = 4
"""Chosen: sections of the axis between labels."""


@dataclass(frozen=True, slots=True)
class Trial:
    """One run: its value on the axis, its verdict, and the address of its report, "" if it has none."""

    value: float
    verdict: Verdict
    href: str = ""

    def fired(self, link: int) -> bool | None:
        """Did this link fire? None if unknown."""
        return {"fired": True, "quiet": False}.get(self.verdict.link(link).status)


@dataclass(frozen=True, slots=True)
class Search:
    """The search for the edges of one variant.

    Args:
        arm: its name, "" if there is only one.
        field: the varied field.
        axis: its values.
        runs: all finished runs.
        hints: where the simulator has the edge of each link.
    """

    arm: str
    field: str
    axis: Axis
    runs: Sequence[Trial]
    hints: Mapping[int, float]

    def outcomes(self, link: int) -> list[tuple[float, bool]]:
        """Value of each run with a clear result, and whether the link fired."""
        return [(run.value, fired) for run in self.runs if (fired := run.fired(link)) is not None]

    def edge(self, link: int) -> Edge:
        """The edge from which on the link fires."""
        return estimate(self.axis, self.outcomes(link), self.hints.get(link) if link == LOST else None)  # no run tests the other hint

    def survives(self, value: float) -> bool | None:
        """Are no nodes lost up to this value? None if no run has a clear result."""
        edge = self.edge(LOST)
        most = _survived(self, edge) if edge.found == "edge" else edge.middle
        return self.axis.step(value) <= self.axis.step(most) if self.outcomes(LOST) else None

    def runs_saved(self) -> int | None:
        """How many runs the simulator's hint saves in a search for this edge, computed without stray results. None without a hint."""
        if LOST not in self.hints or not self.outcomes(LOST):
            return None
        edge = self.edge(LOST).middle
        return runs_needed(self.axis, edge) - runs_needed(self.axis, edge, self.hints[LOST])

    def formatted(self, value: float) -> str:
        """The value with its unit, if its field names one."""
        return number(value, "s" if self.field.endswith("_s") else "")

    def named(self, value: float) -> str:
        """The value and what it means."""
        away = self.field == "outage_s" and any(run.fired(0) for run in self.runs)
        return f"Kafka being away for {self.formatted(value)}" if away else f"{self.field} = {self.formatted(value)}"


def sentence(search: Search) -> str:
    """The answer for one variant: what its nodes survive, what breaks beyond that, and whether it recovers by itself."""
    edge = search.edge(LOST)
    if not search.outcomes(LOST):
        return "No run shows whether nodes are lost."
    match edge.found:
        case "none":
            survived = f"Your nodes survive {search.named(search.axis.harmful)}, the most that was tried."
        case "all":
            survived = f"Your nodes do not even survive {search.named(search.axis.harmless)}, the least that was tried."
        case "edge":
            survived = f"Your nodes survive {search.named(_survived(search, edge))} ({_likely(edge)})."
    return " ".join(part for part in (survived, _beyond(search, edge), _strays(search, edge), _recovery(search)) if part)


def hint_sentence(search: Search) -> str:
    """Where the simulator has the edge, and what that was worth; "" if it was not asked."""
    if (saved := search.runs_saved()) is None:
        return ""
    hint = search.hints[LOST]
    outside = "before this range" if search.axis.step(hint) < 0 else "beyond this range"
    where = f"at {search.formatted(_about(hint))}" if search.axis.has(hint) else outside
    return (
        f"The simulator has the edge {where}. Beginning there {'costs' if saved < 0 else 'saves'} {counted(abs(saved), 'run')} (computed)."
    )


def _survived(search: Search, edge: Edge) -> float:
    """The edge, rounded; a step before it if a run right there has lost nodes."""
    axis, about = search.axis, _about(edge.middle)
    there = [axis.step(run.value) for run in search.runs if run.fired(LOST) and 0 <= axis.step(about) - axis.step(run.value) < 1]
    return _about(axis.value(min(there) - 1)) if there else about


def _beyond(search: Search, edge: Edge) -> str:
    """What broke first in the mildest run beyond the edge."""
    lost = sorted((run for run in search.runs if run.fired(LOST)), key=lambda run: search.axis.step(run.value))
    beyond = [run for run in lost if search.axis.step(run.value) >= search.axis.step(edge.middle)]
    if not lost:
        return ""
    run = beyond[0] if beyond else lost[-1]
    links = [link for link in run.verdict.links if link.status == "fired" and 2 <= link.link < STAYS_DOWN]
    first = min(links, key=lambda link: link.fired_at_s or 0.0)
    broke = dict.fromkeys(re.split("[,:;]", link.reason)[0] for link in (first, run.verdict.link(LOST)))
    return f"With {search.formatted(run.value)}, {', then '.join(broke)}."


def _strays(search: Search, edge: Edge) -> str:
    """Names the losses within what the nodes are said to survive."""
    if edge.found == "all":
        return ""
    end = search.axis.step(_survived(search, edge) if edge.found == "edge" else search.axis.harmful)
    within = [lost for value, lost in search.outcomes(LOST) if search.axis.step(value) <= end]
    return f"That edge is not sharp: {sum(within)} of {counted(len(within), 'run')} up to it lost nodes." if any(within) else ""


def _recovery(search: Search) -> str:
    outcomes = search.outcomes(STAYS_DOWN)
    recovered = sum(not fired for _, fired in outcomes)
    if not outcomes:
        return ""
    if 0 < recovered < len(outcomes) and outcomes == search.outcomes(LOST):
        return "No run that lost nodes recovered by itself."
    edge = search.edge(STAYS_DOWN)
    if edge.found == "edge" and 0 < recovered < len(outcomes):
        return f"From {search.formatted(_about(edge.middle))} ({_likely(edge)}) on, the platform does not recover by itself."
    return f"The platform recovered by itself in {recovered} of {counted(len(outcomes), 'run')}."


def _likely(edge: Edge) -> str:
    return " to ".join(number(_about(value)) for value in edge.likely)


def _about(value: float) -> float:
    """With two significant figures; runs cannot tell more."""
    return float(f"{value:.2g}")


def as_json(experiment: str, world: str, searches: Sequence[Search]) -> dict[str, Any]:
    """The answer for programs."""
    return {"experiment": experiment, "world": world, "arms": [_arm(search) for search in searches]}


def _arm(search: Search) -> dict[str, Any]:
    edges = {name: _edge(search, link) for name, link in (("nodes_lost", LOST), ("stays_down", STAYS_DOWN))}
    runs = [
        {"value": run.value, "nodes_lost": run.fired(LOST), "stays_down": run.fired(STAYS_DOWN), "report": run.href or None}
        for run in search.runs
    ]
    tried = {"field": search.field, "from": search.axis.harmless, "to": search.axis.harmful}
    return {"arm": search.arm, **tried, "answer": sentence(search), "edges": edges, "runs": runs, "runs_saved": search.runs_saved()}


def _edge(search: Search, link: int) -> dict[str, Any] | None:
    """`found` as in `Edge`; the value is null if the edge is outside the range."""
    if not search.outcomes(link):
        return None
    edge = search.edge(link)
    inside = edge.found == "edge"
    simulated = search.hints.get(link)
    return {
        "found": edge.found,
        "value": _short(edge.middle) if inside else None,
        "likely": [_short(value) for value in edge.likely] if inside else None,
        "simulated": None if simulated is None else _short(simulated),
    }


def _short(value: float) -> float:
    return float(f"{value:.3g}")


def as_junit(experiment: str, world: str, searches: Sequence[Search], at_least: float | None) -> bytes:
    """`junit.xml` with a test case for each variant: it fails if nodes are lost before `at_least`."""
    cases = []
    for search in searches:
        asked = "the edge is found" if at_least is None else f"nodes survive {search.field}={at_least:g}"
        survives = search.survives(search.axis.harmless if at_least is None else at_least)
        outcome: Outcome = "error" if survives is None else "passed" if survives or at_least is None else "failure"
        cases.append(Case(f"{search.arm}: {asked}" if search.arm else asked, outcome, sentence(search)))
    summary = "\n".join(case.message for case in cases)
    return document(f"{experiment}.edge", cases, {"world": world}, summary, {"time": "0.000"})


def render_page(experiment: str, changes: Sequence[str], searches: Sequence[Search], *, simulated: bool) -> str:
    """The page. Same input, same bytes."""
    total = sum(len(search.runs) for search in searches)
    return fill(
        "edge.html.j2",
        None,
        experiment=experiment,
        changes=", ".join(changes),
        field=searches[0].field,
        rows=[_row(search) for search in searches],
        total=counted(total, "run"),
        simulated=simulated,
    )


def _row(search: Search) -> dict[str, Any]:
    """The axis of one variant: a dot for each run, stacked in lanes, and a mark for each edge with its likely range."""
    dots: list[dict[str, Any]] = []
    for ordinal, run in enumerate(search.runs, 1):
        x = _x(search.axis, run.value)
        kind, words = _outcome(run)
        lane = sum(abs(dot["x"] - x) < 1 for dot in dots)
        dots.append(
            {"x": x, "lane": lane, "kind": kind, "words": f"run {ordinal}, {search.field}={run.value:g}: {words}", "href": run.href}
        )
    marks = [
        {"x": _x(search.axis, edge.middle), "band": [_x(search.axis, end) for end in edge.likely], "kind": kind, "words": words}
        for link, kind, words in ((LOST, "lost", "nodes are lost"), (STAYS_DOWN, "down", "does not recover"))
        if len({fired for _, fired in search.outcomes(link)}) == 2 and (edge := search.edge(link)).found == "edge"
    ]
    between = [_about(search.axis.value(search.axis.steps * part / TICKS)) for part in range(1, TICKS)]
    ticks = [(_x(search.axis, value), number(value)) for value in (search.axis.harmless, *between, search.axis.harmful)]
    return {"arm": search.arm, "answer": sentence(search), "hint": hint_sentence(search), "dots": dots, "marks": marks, "ticks": ticks}


def _outcome(run: Trial) -> tuple[str, str]:
    lost, down = run.fired(LOST), run.fired(STAYS_DOWN)
    if lost is None:
        return "unclear", "not known whether nodes were lost"
    after = {True: "did not recover by itself", False: "recovered", None: "not known whether it recovered"}[down]
    return ("down" if down else "lost" if lost else "kept"), f"{'nodes lost' if lost else 'no node lost'}, {after}"


def _x(axis: Axis, value: float) -> float:
    """Percent of the width, on a logarithmic scale, with a margin for edges outside the range."""
    return round(min(max(4 + 92 * axis.step(value) / axis.steps, 0), 100), 2)
