"""Chooses the sequences of `--explore`: random ones until one loses lines, then its parts, then the shortest on all nodes."""

from collections.abc import Collection, Mapping, Sequence
from itertools import combinations, count

import numpy as np

from lab.shippers.results import Exploration
from lab.shippers.scenarios.scenario import Scenario, misplaced_step
from lab.shippers.scenarios.steps.long_lines import WriteLongLines
from lab.shippers.scenarios.steps.outages import CutOff, Reconnect, RefuseConnections
from lab.shippers.scenarios.steps.pods import CrashContainer, DeletePods, ReplacePod, RunShortLivedPods
from lab.shippers.scenarios.steps.restarts import KillShipper, UpdateShipper
from lab.shippers.scenarios.steps.step import Step
from lab.shippers.scenarios.steps.writing import RotateLog

EVENTS: tuple[type[Step], ...] = (
    UpdateShipper,
    KillShipper,
    DeletePods,
    RunShortLivedPods,
    RotateLog,
    CrashContainer,
    ReplacePod,
    WriteLongLines,
)
"""Sequences are drawn from these steps, each of which takes less than a minute."""
OUTAGE_CHANCE, RECONNECT_CHANCE = 0.8, 0.25
ROUND_OVERHEAD_S = 45.0
"""A round needs about this long for new shippers and for late lines."""
SHORTEST_NAME = "shortest-loss"
_Part = tuple[int, ...]
"""This has the places of the steps that a shorter sequence keeps."""


class Search:
    """Proposes one round after another. The same seed and the same results give the same sequences.

    Args:
        seed: decides the random sequences.
        nodes: the number of sequences in a round.
        accepted: scenarios whose losses are accepted. If one has a single step, that step is not drawn.
    """

    def __init__(self, seed: int, nodes: int, accepted: Sequence[Scenario] = ()) -> None:
        left_out = {type(one.steps[0]) for one in accepted if len(one.steps) == 1 and not one.frozen}
        self._seed, self._random, self._nodes = seed, np.random.default_rng(seed), nodes
        self._events = [event for event in EVENTS if event not in left_out]
        self._drawn: dict[str, Scenario] = {}
        self._found: Sequence[Step] = ()
        self._shipper = ""
        self._best: _Part = ()
        self._parts: dict[str, _Part] = {}
        self._harmless: list[_Part] = []
        self._shortening_rounds = count()
        self._is_over = False

    def next_round(self, left_s: float) -> list[Scenario]:
        """Return the scenarios of the next round, or none if the search is over. The first and the last round run even without time."""
        if self._is_over:
            return []
        if not self._found:
            drawn = [_scenario(f"random-{len(self._drawn) + number + 1}", self._draw()) for number in range(self._nodes)]
            if self._drawn and _round_s(drawn) > left_s:
                return []
            self._drawn |= {one.name: one for one in drawn}
            return drawn
        parts = {f"shorter-{len(self._parts) + number}": part for number, part in enumerate(self._shorter_parts(), 1)}
        shorter = [_scenario(name, self._steps(part)) for name, part in parts.items()]
        if shorter and _round_s(shorter) + _round_s([self._shortest()]) <= left_s:
            self._parts |= parts
            return shorter
        self._is_over = True
        return self._shortest().copies(self._nodes)

    def report(self, losers: Mapping[str, Collection[str]]) -> None:
        """Take the result of a round: the shippers that lost lines, by scenario. The search follows the first shipper that does."""
        if not self._found and (losing := [self._drawn[name] for name, shippers in losers.items() if shippers]):
            found = min(losing, key=lambda one: (len(one.steps), one.duration_s))
            self._found, self._best, self._shipper = found.steps, tuple(range(len(found.steps))), min(losers[found.name])
        for name in (name for name in losers if name in self._parts):
            if self._shipper in losers[name]:
                self._best = min(self._best, self._parts[name], key=len)
            else:
                self._harmless.append(self._parts[name])

    def result(self) -> Exploration:
        """Return what has been found so far."""
        shortest = self._shortest().to_yaml() if self._found else ""
        return Exploration(seed=self._seed, random=len(self._drawn), shorter=len(self._parts), shipper=self._shipper, shortest=shortest)

    def _draw(self) -> list[Step]:
        draw = self._random
        kinds = [self._events[draw.integers(len(self._events))] for _ in range(draw.integers(2, 5))]
        if draw.random() < OUTAGE_CHANCE:
            place = int(draw.integers(2))
            kinds.insert(place, (CutOff, RefuseConnections)[draw.integers(2)])
            if draw.random() < RECONNECT_CHANCE:
                kinds.insert(draw.integers(place + 1, len(kinds)), Reconnect)
        return [kind(seconds=int(draw.integers(2, 11))) for kind in kinds]

    def _shorter_parts(self) -> list[_Part]:
        """Return the parts to try next. A part of a harmless sequence is taken to be harmless.

        Rounds take turns: the longest parts show which steps are needed, and the shortest ones then have only these.
        """
        parts = [
            part
            for length in range(1, len(self._best))
            for part in combinations(self._best, length)
            if not misplaced_step(self._steps(part)) and not any(set(part) <= set(other) for other in self._harmless)
        ]
        return sorted(parts, key=len, reverse=next(self._shortening_rounds) % 2 == 0)[: self._nodes]

    def _steps(self, part: _Part) -> list[Step]:
        return [self._found[place] for place in part]

    def _shortest(self) -> Scenario:
        return _scenario(SHORTEST_NAME, self._steps(self._best), on_all_nodes=True)


def _scenario(name: str, steps: Sequence[Step], *, on_all_nodes: bool = False) -> Scenario:
    return Scenario(name, f"The steps are {', '.join(step.name for step in steps)}", steps, on_all_nodes=on_all_nodes)


def _round_s(scenarios: Sequence[Scenario]) -> float:
    return max(one.duration_s for one in scenarios) + ROUND_OVERHEAD_S
