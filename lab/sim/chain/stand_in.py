"""Models the stand-in for the rest of the gossip pool, and what its members cost the real ones.

While replacements of evicted pods wait to start, members come in proportion, and each dies a fixed
time later. Every real member gets a message for each arrival, suspicion and death. The servers may
drown in these (server_list.py). An agent competes for its node's CPU with the loggers, which
lengthens the flood, and drops the share of the messages for which it gets no CPU.

At memberlist's rate, a server also exchanges its list with a member that knows all deaths.

These members do not gossip, so they are not in the pool of agents.py.
"""

from collections import deque
from collections.abc import Iterable

import numpy as np

from lab.experiments.rest_of_pool import RestOfPool
from lab.sim.chain.lifecycle import PodEvent, PodTransition
from lab.sim.chain.platform import Platform
from lab.sim.chain.server_list import LAN, ServerList
from lab.sim.formulas import push_pull_interval_ms

AGENT_MESSAGE_CORE_S = 400e-6
"""An agent handles a message, and gossips it on. On a full node of `cascade`, that took at least
300 microseconds. The value is fitted so that three flooded nodes take the other two down."""

END_OF_WAITING = (PodEvent.RUNNING, PodEvent.EVICTING, PodEvent.TERMINATING, PodEvent.DELETED)


class StandIn:
    """Counts the members. Those below `died` are gone, and those from there to `came` are alive."""

    def __init__(self, settings: RestOfPool, pods: int, nodes: int, server: ServerList) -> None:
        self.server = server
        self.came = 0
        self.died = 0
        self.agent_demand_cores = 0.0  # Each agent needs this for the last second's messages.
        self.deaths_dropped_by_node = np.zeros(nodes)

        self._settings = settings
        self._pods = pods
        self._due = 0.0  # This is `came` with its fraction, so that a low rate adds up.
        life_s = round(settings.life_s)
        self._earlier_came = deque([0] * life_s, maxlen=life_s)  # It has one entry per second.
        self._suspected = 0
        self._push_pulls_due = 0.0
        self._last_deaths = 0
        self._unreplaced_evictions = 0
        self._waiting_replacements: set[int] = set()

    def simulate_second(self, platform: Platform, pod_changes: Iterable[PodTransition]) -> None:
        """Let members come and go. The platform has just given the agents their CPU."""
        self.deaths_dropped_by_node += self._last_deaths * platform.unserved_agents

        self._follow_replacements(pod_changes)
        waiting_share = min(1.0, len(self._waiting_replacements) / self._pods)
        self._due += waiting_share * self._settings.members_per_s

        arrivals = range(self.came, min(self._settings.members, int(self._due)))
        deaths = range(self.died, self._earlier_came[0])
        self.came = arrivals.stop
        self.died = deaths.stop
        suspects = self._next_suspects()
        self._earlier_came.append(self.came)

        share = self._settings.join_share
        joining = [member for member in arrivals if int(share * (member + 1)) > int(share * member)]
        self.server.simulate_second(arrivals, suspects, deaths, joining)
        self._push_pull_if_due()
        messages = len(arrivals) + len(suspects) + len(deaths)
        self.agent_demand_cores = AGENT_MESSAGE_CORE_S * messages
        self._last_deaths = len(deaths)

    def count_phantoms(self) -> int:
        """Return the lower bound that the probe on containers gives (lab/probes/poison.py)."""
        return max(0, self.server.alive_count - (self.came - self.died))

    def _next_suspects(self) -> range:
        suspect_s = round(self._settings.suspect_s)
        if not suspect_s:
            return range(0)

        lives_shorter = suspect_s >= len(self._earlier_came)
        suspected = self.came if lives_shorter else self._earlier_came[suspect_s]
        suspects = range(self._suspected, suspected)
        self._suspected = suspected
        return suspects

    def _push_pull_if_due(self) -> None:
        """Add up the exchanges that lasting members start, and the server's that are answered."""
        settings = self._settings
        interval_ms = round(1000 * settings.push_pull_interval_s)
        if not (interval_ms and self.came):
            return

        listed_by_server = self.server.alive_count + self.server.failed_count
        theirs_ms = push_pull_interval_ms(settings.lasting_members + self.came, interval_ms)
        own_ms = push_pull_interval_ms(listed_by_server, LAN.push_pull_ms)
        self._push_pulls_due += 1000 / theirs_ms + settings.pass_on_share * 1000 / own_ms
        if self._push_pulls_due >= 1:
            self._push_pulls_due %= 1
            self.server.push_pull(gone=range(self.died))

    def _follow_replacements(self, pod_changes: Iterable[PodTransition]) -> None:
        for change in pod_changes:
            if change.event is PodEvent.EVICTING:
                self._unreplaced_evictions += 1

            if change.event is PodEvent.CREATED and self._unreplaced_evictions:
                self._unreplaced_evictions -= 1
                self._waiting_replacements.add(change.pod)
            elif change.event in END_OF_WAITING:
                self._waiting_replacements.discard(change.pod)
