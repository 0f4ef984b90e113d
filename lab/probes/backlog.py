"""Measures the log backlog of any shipper, from the lines that have arrived in Kafka.

Each pod numbers its lines, and counts them in a file, its *tally* (`lab.logs.tally`). A pod's
*backlog* is what it wrote after its latest line in the topic, so dropped lines are no part of it.
Its *undelivered* lines are all that are not in the topic, dropped or not.
"""

import contextlib
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from lab.core.errors import LabError, Unavailable
from lab.core.nodes import Nodes
from lab.core.protocols import Reading
from lab.logs.follower import TopicFollower
from lab.logs.tally import parse_tallies
from lab.probes.pods import PodWatch
from lab.probes.polling import Poller, reason

TOPIC_POLL_TIMEOUT_S = 10.0


@dataclass(slots=True)
class BacklogProbe:
    """Measures the backlog of each node and of the worst pod, and each shipper's undelivered lines.

    A node's backlog is the sum over all shippers.
    """

    app_nodes: Sequence[str]
    watch: PodWatch
    nodes: Nodes
    topics: TopicFollower
    interval_s: float = 1.0
    timeout_s: float = 1.0
    name: str = "backlog"
    _poller: Poller = field(default_factory=lambda: Poller(max_in_flight=1, wait_s=0.5))

    def sample(self) -> Sequence[Reading]:
        if self.watch.problem:
            return self._missing_readings(self.watch.problem)
        try:
            tallies = parse_tallies(self.nodes.read_counter_files())
        except Unavailable as error:
            return self._missing_readings(reason(error))

        written_by_pod = {pod: tally.written_lines for pod, tally in tallies.items()}
        self.topics.record_checkpoint(written_by_pod)
        # Another thread reads the topics, because a frozen broker blocks that for many seconds.
        self._poller.poll(self._read_topics, self.name)

        written_lines = sum(written_by_pod.values())
        written_bytes = sum(tally.written_bytes for tally in tallies.values())
        bytes_per_line = written_bytes / max(1, written_lines)
        return [
            Reading("log_written_lines", "lab", written_lines),
            *self._compare_with_arrivals(written_by_pod, bytes_per_line),
        ]

    def _compare_with_arrivals(
        self, written_by_pod: Mapping[str, int], bytes_per_line: float
    ) -> list[Reading]:
        live_pods = [pod for pod in self.watch.pods() if not pod.has_ended]
        node_by_pod = {pod.name: pod.node for pod in live_pods if pod.name in written_by_pod}

        readings = []
        backlog_by_node: Counter[str] = Counter()
        worst_backlog = 0
        for shipper, arrivals in self.topics.arrivals.items():
            undelivered = 0
            for pod, node in node_by_pod.items():
                backlog = max(0, written_by_pod[pod] - arrivals.highest_number(pod))
                backlog_by_node[node] += backlog
                worst_backlog = max(worst_backlog, backlog)
                undelivered += max(0, written_by_pod[pod] - arrivals.distinct[pod])

            # Lines that are in the topic, but that the lab has not read yet, are delivered.
            undelivered = max(0, undelivered - arrivals.unread_lines())
            readings.append(Reading("shipper_undelivered_lines", shipper, undelivered))

        for node in self.app_nodes:
            node_bytes = round(backlog_by_node[node] * bytes_per_line)
            readings.append(Reading("log_backlog_bytes", node, node_bytes))
        worst_bytes = round(worst_backlog * bytes_per_line)
        return [*readings, Reading("log_backlog_bytes_max", "pod-max", worst_bytes)]

    def _read_topics(self) -> list[Reading]:
        """Update `topics`. The empty result only satisfies the poller, which expects readings."""
        # Nothing arrives while Kafka is away. The count at the run's end reports a lasting error.
        with contextlib.suppress(LabError):
            self.topics.poll(TOPIC_POLL_TIMEOUT_S)
        return []

    def _missing_readings(self, why: str) -> list[Reading]:
        per_node = [Reading("log_backlog_bytes", node, None, why) for node in self.app_nodes]
        return [*per_node, Reading("log_backlog_bytes_max", "pod-max", None, why)]
