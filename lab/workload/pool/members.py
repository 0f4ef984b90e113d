"""Decides when the stand-in's members come and go.

The members are numbered in the order of their arrival, and all live equally long. So two counts
describe the whole pool: those below `died` are gone, and those from there up to `came` are alive.

No news is ever stale. A member is announced once, when it comes, and only deaths are repeated.
"""

from collections import deque
from dataclasses import dataclass, field
from typing import NamedTuple

REPEATED_DEATHS_PER_S = 200
"""While no member comes or goes, the rest of the pool repeats this many deaths a second. A member
gets 15 packets of gossip a second, which could hold 210 deaths."""


class News(NamedTuple):
    """Holds the numbers of the members to announce as alive, and of those to announce as dead."""

    arrivals: range
    deaths: list[int]


@dataclass(slots=True)
class Members:
    """Counts the members. The first three fields are those of the experiment's `rest_of_pool`."""

    members: int
    members_per_s: float
    life_s: float
    came: int = 0
    died: int = 0

    _now_s: float = 0.0
    _due: float = 0.0  # This is `came` with its fraction, so that a low rate adds up.
    _repeated: int = 0
    _pending_deaths: deque[tuple[float, int]] = field(default_factory=deque)
    """Each entry has a time, and the value that `died` reaches then."""

    def advance(self, elapsed_s: float, waiting_share: float, *, repeat_deaths: bool) -> News:
        """Let time pass while this share of the pods waits to start, and return what happened."""
        self._now_s += elapsed_s
        arrivals = self._arrive(waiting_share * self.members_per_s * elapsed_s)
        deaths = self._die()

        if repeat_deaths and self.died and not arrivals and not deaths:
            deaths = self._next_repeated_deaths(round(REPEATED_DEATHS_PER_S * elapsed_s))
        return News(arrivals, deaths)

    def _arrive(self, count: float) -> range:
        self._due = min(self.members, self._due + count)
        arrivals = range(self.came, int(self._due))
        if arrivals:
            self.came = arrivals.stop
            self._pending_deaths.append((self._now_s + self.life_s, self.came))
        return arrivals

    def _die(self) -> list[int]:
        died_before = self.died
        while self._pending_deaths and self._pending_deaths[0][0] <= self._now_s:
            _, self.died = self._pending_deaths.popleft()
        return list(range(died_before, self.died))

    def _next_repeated_deaths(self, count: int) -> list[int]:
        """Return the next of the gone members, which are repeated in turn."""
        first = self._repeated
        self._repeated += min(count, self.died)
        return [number % self.died for number in range(first, self._repeated)]
