"""Searches for the shortest sequence of steps in which a shipper loses lines, for `--explore`.

The search has three stages. It runs random sequences, one on each node, until one loses lines. It
then runs *parts* of that sequence, which leave steps out, and goes on with the shortest part that
still loses. When no part or no time is left, it repeats that part on all nodes, to show how often
the loss occurs.
"""

from collections.abc import Collection, Mapping, Sequence
from itertools import combinations, count

import numpy as np

from lab.shippers.results import Exploration
from lab.shippers.scenarios.scenario import Scenario, misplaced_step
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

EVENTS: tuple[type[Step], ...] = (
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
SHORTEST_NAME = "shortest-loss"

_Part = tuple[int, ...]
"""A part has the places of the steps that it keeps: `(0, 2)` is the first and the third."""


class Search:
    """Proposes rounds, with one sequence on each node. Call `next_round` and `report` in turn.

    Args:
        seed: decides the random sequences. The same seed and results give the same search.
        nodes: the number of sequences in a round.
        accepted: scenarios with accepted losses. The step of a one-step scenario is not drawn.
    """

    def __init__(self, seed: int, nodes: int, accepted: Sequence[Scenario] = ()) -> None:
        self._seed = seed
        self._nodes = nodes
        self._is_over = False

        single_steps = [scenario for scenario in accepted if len(scenario.steps) == 1]
        left_out = {type(scenario.steps[0]) for scenario in single_steps if not scenario.frozen}
        self._events = [event for event in EVENTS if event not in left_out]
        self._random = np.random.default_rng(seed)
        self._drawn: dict[str, Scenario] = {}

        self._losing_steps: Sequence[Step] = ()
        self._losing_shipper = ""
        self._shortest_part: _Part = ()
        self._tried_parts: dict[str, _Part] = {}
        self._harmless_parts: list[_Part] = []
        self._shortening_rounds = count()

    def next_round(self, left_s: float) -> list[Scenario]:
        """Advance the search, and return the scenarios of its next round, or [] if it is over.

        The first and the last round run even if no time is left.
        """
        if self._is_over:
            return []
        if not self._losing_steps:
            return self._random_round(left_s)

        numbered = enumerate(self._next_parts(), len(self._tried_parts) + 1)
        parts = {f"shorter-{number}": part for number, part in numbered}
        shorter = [_scenario(name, self._steps_of(part)) for name, part in parts.items()]
        if shorter and _round_duration_s(shorter) + _round_duration_s([self._shortest()]) <= left_s:
            self._tried_parts |= parts
            return shorter

        self._is_over = True
        return self._shortest().copies(self._nodes)

    def report(self, losers: Mapping[str, Collection[str]]) -> None:
        """Take the result of a round: the shippers that lost lines, by scenario."""
        if not self._losing_steps:
            self._note_first_loss(losers)

        for name, shippers in losers.items():
            if name not in self._tried_parts:
                continue
            part = self._tried_parts[name]
            if self._losing_shipper not in shippers:
                self._harmless_parts.append(part)
            elif len(part) < len(self._shortest_part):
                self._shortest_part = part

    def result(self) -> Exploration:
        return Exploration(
            seed=self._seed,
            random=len(self._drawn),
            shorter=len(self._tried_parts),
            shipper=self._losing_shipper,
            shortest=self._shortest().to_yaml() if self._losing_steps else "",
        )

    def _random_round(self, left_s: float) -> list[Scenario]:
        first = len(self._drawn) + 1
        numbers = range(first, first + self._nodes)
        scenarios = [_scenario(f"random-{number}", self._draw_steps()) for number in numbers]
        if self._drawn and _round_duration_s(scenarios) > left_s:
            return []

        self._drawn |= {scenario.name: scenario for scenario in scenarios}
        return scenarios

    def _draw_steps(self) -> list[Step]:
        """Draw two to four events, and usually an outage that begins early among them."""
        random = self._random
        length = random.integers(2, 5)  # numpy excludes the upper bound.
        kinds = [self._events[random.integers(len(self._events))] for _ in range(length)]

        if random.random() < OUTAGE_CHANCE:
            outage_place = int(random.integers(2))
            outage = (CutOff, RefuseConnections)[random.integers(2)]
            kinds.insert(outage_place, outage)
            if random.random() < RECONNECT_CHANCE:
                kinds.insert(random.integers(outage_place + 1, len(kinds)), Reconnect)
        # Each step ends with a pause of 2 to 10 s.
        return [kind(seconds=int(random.integers(2, 11))) for kind in kinds]

    def _note_first_loss(self, losers: Mapping[str, Collection[str]]) -> None:
        """Choose the sequence and the shipper that the search follows from now on."""
        losing = [self._drawn[name] for name, shippers in losers.items() if shippers]
        if not losing:
            return

        shortest = min(losing, key=lambda scenario: (len(scenario.steps), scenario.duration_s))
        self._losing_steps = shortest.steps
        self._shortest_part = tuple(range(len(shortest.steps)))
        self._losing_shipper = min(losers[shortest.name])

    def _next_parts(self) -> list[_Part]:
        parts: list[_Part] = []
        for length in range(1, len(self._shortest_part)):
            parts += filter(self._is_worth_trying, combinations(self._shortest_part, length))

        # Rounds take turns: the longest parts show which steps are needed, and the shortest ones
        # then have only these.
        longest_first = next(self._shortening_rounds) % 2 == 0
        return sorted(parts, key=len, reverse=longest_first)[: self._nodes]

    def _is_worth_trying(self, part: _Part) -> bool:
        if misplaced_step(self._steps_of(part)):
            return False
        # A part of a harmless sequence is taken to be harmless.
        return not any(set(part) <= set(harmless) for harmless in self._harmless_parts)

    def _steps_of(self, part: _Part) -> list[Step]:
        return [self._losing_steps[place] for place in part]

    def _shortest(self) -> Scenario:
        return _scenario(SHORTEST_NAME, self._steps_of(self._shortest_part), on_all_nodes=True)


def _scenario(name: str, steps: Sequence[Step], *, on_all_nodes: bool = False) -> Scenario:
    step_names = ", ".join(step.name for step in steps)
    return Scenario(name, f"The steps are {step_names}", steps, on_all_nodes=on_all_nodes)


def _round_duration_s(scenarios: Sequence[Scenario]) -> float:
    return max(scenario.duration_s for scenario in scenarios) + ROUND_OVERHEAD_S
