"""Searches for the shortest sequence of steps in which a log shipper loses lines, for `--explore`.

The search has three stages, in each of which a *round* runs one sequence on each node:

1. It runs random sequences until one loses lines, such as: cut-off, rotate-log, kill-shipper.
2. It runs parts of that sequence, and keeps the shortest that still loses: cut-off, kill-shipper.
3. When no part or no time is left, it repeats that on all nodes, to show how often the loss occurs.
"""

import re
from collections.abc import Collection, Mapping, Sequence
from itertools import combinations
from typing import TypeVar

import numpy as np

from lab.shippers.results import Exploration
from lab.shippers.scenarios.scenario import Scenario, misplaced_step, round_duration_s
from lab.shippers.scenarios.steps.long_lines import WriteLongLines
from lab.shippers.scenarios.steps.outages import CutOff, Reconnect, RefuseConnections
from lab.shippers.scenarios.steps.pods import (
    CrashContainer,
    DeletePods,
    ReplacePod,
    RunShortLivedPods,
)
from lab.shippers.scenarios.steps.restarts import KillShipperStep, UpdateShipper
from lab.shippers.scenarios.steps.step import Step
from lab.shippers.scenarios.steps.writing import RotateLog

STEP_TYPES: tuple[type[Step], ...] = (
    UpdateShipper,
    KillShipperStep,
    DeletePods,
    RunShortLivedPods,
    RotateLog,
    CrashContainer,
    ReplacePod,
    WriteLongLines,
)
"""Sequences are drawn from these steps, each of which takes less than a minute."""
OUTAGE_CHANCE = 0.8
RECONNECT_CHANCE = 0.25
"""This share of the outages ends before the sequence does."""
ROUND_OVERHEAD_S = 45.0
"""A round needs about this long for new shippers and for late lines."""
LENGTHS = range(2, 5)
"""A random sequence has this many steps, apart from those of an outage."""
PAUSES_S = range(2, 11)

_Option = TypeVar("_Option")
_Part = tuple[int, ...]
"""A part has the indexes of the steps that it keeps: `(0, 2)` is the first and the third."""


class _Shrinker:
    """Shortens a sequence of steps in which one shipper has lost lines."""

    def __init__(self, steps: Sequence[Step], shipper: str, taken_names: Collection[str]) -> None:
        self.shipper = shipper
        self.tried: dict[str, _Part] = {}
        self._steps = steps
        self._shortest: _Part = tuple(range(len(steps)))
        self._harmless: list[_Part] = []
        self._longest_first = True

        self._part_name = _free_name("shorter", taken_names)
        self._shortest_name = _free_name("shortest-loss", taken_names)

    def shortest(self) -> Scenario:
        return _scenario(self._shortest_name, self._steps_of(self._shortest), on_all_nodes=True)

    def next_round(self, nodes: int, left_s: float) -> list[Scenario]:
        """Return shorter sequences to try, or [] if there are none or the time is too short."""
        numbered = enumerate(self._candidates()[:nodes], len(self.tried) + 1)
        parts = {f"{self._part_name}-{number}": part for number, part in numbered}
        scenarios = [_scenario(name, self._steps_of(part)) for name, part in parts.items()]

        final_round_s = _time_needed_s([self.shortest()])
        if not scenarios or _time_needed_s(scenarios) + final_round_s > left_s:
            return []

        # Rounds take turns between long and short parts. If ABD of ABCD is harmless, a loss needs
        # C, so the next round tries only short parts with C.
        self._longest_first = not self._longest_first
        self.tried |= parts
        return scenarios

    def report(self, scenario: str, losers: Collection[str]) -> None:
        part = self.tried[scenario]
        if self.shipper not in losers:
            self._harmless.append(part)
        elif len(part) < len(self._shortest):
            self._shortest = part

    def _candidates(self) -> list[_Part]:
        parts: list[_Part] = []
        for length in range(1, len(self._shortest)):
            parts += filter(self._is_worth_trying, combinations(self._shortest, length))
        return sorted(parts, key=len, reverse=self._longest_first)

    def _is_worth_trying(self, part: _Part) -> bool:
        if misplaced_step(self._steps_of(part)):
            return False
        # A part of a harmless sequence is taken to be harmless.
        return not any(set(part) <= set(harmless) for harmless in self._harmless)

    def _steps_of(self, part: _Part) -> list[Step]:
        return [self._steps[index] for index in part]


class Search:
    """Proposes rounds, with one sequence on each node. Call `next_round` and `report` in turn.

    Args:
        seed: decides the random sequences. The same seed and results give the same search.
        accepted: scenarios with accepted losses. The search avoids finding these again.
        taken_names: the names of the test's other scenarios. Results are stored by name, so the
            search gives its own scenarios other names.
    """

    def __init__(
        self,
        seed: int,
        nodes: int,
        accepted: Sequence[Scenario] = (),
        taken_names: Collection[str] = (),
    ) -> None:
        accepted_types = _accepted_step_types(accepted)
        self._step_types = [kind for kind in STEP_TYPES if kind not in accepted_types]
        self._seed = seed
        self._random = np.random.default_rng(seed)
        self._nodes = nodes
        self._taken_names = taken_names

        self._drawn: dict[str, Scenario] = {}
        self._shrinker: _Shrinker | None = None  # The first loss starts it.
        self._is_over = False

    def next_round(self, left_s: float) -> list[Scenario]:
        """Advance the search, and return the scenarios of its next round, or [] if it is over.

        The first and the last round run even if no time is left.
        """
        if self._is_over:
            return []
        if self._shrinker is None:
            return self._random_round(left_s)
        if shorter := self._shrinker.next_round(self._nodes, left_s):
            return shorter

        self._is_over = True
        return self._shrinker.shortest().copies(self._nodes)

    def report(self, losers_by_scenario: Mapping[str, Collection[str]]) -> None:
        if self._shrinker is None:
            self._follow_first_loss(losers_by_scenario)
        elif not self._is_over:
            for scenario, shippers in losers_by_scenario.items():
                self._shrinker.report(scenario, shippers)

    def result(self) -> Exploration:
        if self._shrinker is None:
            return Exploration(seed=self._seed, random=len(self._drawn))
        return Exploration(
            seed=self._seed,
            random=len(self._drawn),
            shorter=len(self._shrinker.tried),
            shipper=self._shrinker.shipper,
            shortest=self._shrinker.shortest().to_yaml(),
        )

    def _random_round(self, left_s: float) -> list[Scenario]:
        name = _free_name("random", self._taken_names)
        first = len(self._drawn) + 1
        numbers = range(first, first + self._nodes)
        scenarios = [_scenario(f"{name}-{number}", self._draw_steps()) for number in numbers]
        if self._drawn and _time_needed_s(scenarios) > left_s:
            return []

        self._drawn |= {scenario.name: scenario for scenario in scenarios}
        return scenarios

    def _draw_steps(self) -> list[Step]:
        length = self._pick(LENGTHS)
        step_types = [self._pick(self._step_types) for _ in range(length)]
        if self._random.random() < OUTAGE_CHANCE:
            self._insert_outage(step_types)
        return [step_type(seconds=self._pick(PAUSES_S)) for step_type in step_types]

    def _insert_outage(self, step_types: list[type[Step]]) -> None:
        begin = self._pick([0, 1])  # The outage is the first or the second step.
        outage_types: list[type[Step]] = [CutOff, RefuseConnections]
        step_types.insert(begin, self._pick(outage_types))
        if self._random.random() < RECONNECT_CHANCE:
            step_types.insert(self._pick(range(begin + 1, len(step_types))), Reconnect)

    def _pick(self, options: Sequence[_Option]) -> _Option:
        return options[int(self._random.integers(len(options)))]

    def _follow_first_loss(self, losers_by_scenario: Mapping[str, Collection[str]]) -> None:
        losing = [self._drawn[name] for name, losers in losers_by_scenario.items() if losers]
        if losing:
            shortest = min(losing, key=lambda scenario: (len(scenario.steps), scenario.duration_s))
            first_by_name = min(losers_by_scenario[shortest.name])
            self._shrinker = _Shrinker(shortest.steps, first_by_name, self._taken_names)


def _accepted_step_types(accepted: Sequence[Scenario]) -> set[type[Step]]:
    """Return the steps whose loss the user accepts on their own, and not only in an outage."""
    one_step = [scenario for scenario in accepted if len(scenario.steps) == 1]
    return {type(scenario.steps[0]) for scenario in one_step if not scenario.destination_frozen}


def _free_name(name: str, taken_names: Collection[str]) -> str:
    """Return the name, or `new-NAME` if it is taken, also as `NAME-3` or `NAME-node2`."""
    with_any_suffix = re.compile(rf"{name}(?:-(?:node)?[0-9]+)*")
    if any(with_any_suffix.fullmatch(taken) for taken in taken_names):
        return _free_name(f"new-{name}", taken_names)
    return name


def _scenario(name: str, steps: Sequence[Step], *, on_all_nodes: bool = False) -> Scenario:
    step_names = ", ".join(step.name for step in steps)
    return Scenario(name, f"The steps are {step_names}", steps, on_all_nodes=on_all_nodes)


def _time_needed_s(scenarios: Sequence[Scenario]) -> float:
    return round_duration_s(scenarios) + ROUND_OVERHEAD_S
