"""Decides when the stand-in's members come and go, and what the rest of the pool knows of them.

The members are numbered in the order of their arrival, and all live equally long. So a few counts
describe the whole pool: those below `died` are gone, those from there up to `suspected` are
suspected, and those from there up to `came` are alive.

No news is ever stale or repeated: each member is announced, suspected and declared dead once.

The *lasting members* are those that stay during the churn. They are never announced, because the
lab's nodes are too small for a list of thousands on an ordinary day. They only exchange their lists
with the real members, which memberlist calls *push/pull*. The rules are those of state.go and
util.go in hashicorp/memberlist at 9bdd37bf, which Consul 1.2.2 uses.
"""

import math
from bisect import bisect_right
from dataclasses import dataclass, field
from operator import itemgetter
from typing import NamedTuple

PROBE_INTERVAL_S = 1.0
GOSSIP_TO_THE_DEAD_S = 30.0
"""A member keeps a dead one in its list for at least this long."""
PUSH_PULL_SCALE_MEMBERS = 32
"""Each doubling of a list beyond this length adds one interval to the wait for a push/pull."""


class News(NamedTuple):
    """Holds the numbers of the members to announce as alive, as suspected, and as dead."""

    arrivals: range
    suspects: range
    deaths: range


class MemberList(NamedTuple):
    """Holds the numbers of the members that a lasting member lists, by their state."""

    alive: range
    suspected: range
    dead: range

    @property
    def length(self) -> int:
        return len(self.alive) + len(self.suspected) + len(self.dead)


@dataclass(slots=True)
class Members:
    """Counts the members. The first five fields are those of the experiment's `rest_of_pool`."""

    members: int
    members_per_s: float
    life_s: float
    suspect_s: float
    lasting_members: int
    came: int = 0
    suspected: int = 0
    died: int = 0

    _now_s: float = 0.0
    _due: float = 0.0  # This is `came` with its fraction, so that a low rate adds up.
    _arrivals: list[tuple[float, int]] = field(default_factory=list)
    """Each entry has a time, and the value that `came` reached then."""

    def advance(self, elapsed_s: float, waiting_share: float) -> News:
        """Let time pass while this share of the pods waits to start, and return what happened."""
        self._now_s += elapsed_s
        self._due = min(self.members, self._due + waiting_share * self.members_per_s * elapsed_s)
        arrivals = range(self.came, int(self._due))
        if arrivals:
            self._arrivals.append((self._now_s, arrivals.stop))

        suspects = range(self.suspected, self._count_older_than(self.life_s - self.suspect_s))
        deaths = range(self.died, self._count_older_than(self.life_s))
        self.came, self.suspected, self.died = arrivals.stop, suspects.stop, deaths.stop
        return News(arrivals, suspects if self.suspect_s else range(0), deaths)

    def list_of_lasting_member(self, round_share: float) -> MemberList:
        """Return the list of a member that has done this share of its present round of probes.

        It has heard all news. A member forgets the dead only when it has probed all others once.
        """
        round_age_s = round_share * self.lasting_members * PROBE_INTERVAL_S
        forgotten = self._count_older_than(self.life_s + GOSSIP_TO_THE_DEAD_S + round_age_s)
        return MemberList(
            alive=range(self.suspected, self.came),
            suspected=range(self.died, self.suspected),
            dead=range(forgotten, self.died),
        )

    def push_pull_scale(self) -> int:
        """Return how many intervals a typical lasting member waits before its next push/pull."""
        listed = self.lasting_members + self.list_of_lasting_member(round_share=0.5).length
        if listed <= PUSH_PULL_SCALE_MEMBERS:
            return 1
        return math.ceil(math.log2(listed / PUSH_PULL_SCALE_MEMBERS)) + 1

    def _count_older_than(self, age_s: float) -> int:
        """Return how many members came at least this long ago."""
        position = bisect_right(self._arrivals, self._now_s - age_s, key=itemgetter(0))
        return self._arrivals[position - 1][1] if position else 0
