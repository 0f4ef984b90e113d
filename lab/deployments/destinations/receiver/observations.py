"""Keeps what the receiver learns about the shippers' requests, apart from the log lines in them.

The lab needs to know which node sent a pod's lines, because a shipper that reads other nodes' pods
can hide a loss. It uses the number of rejections to see that a fault took effect, and the first
rejection's message to explain why no line has arrived.
"""

import re
import threading
from collections import Counter, defaultdict
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from lab.deployments.destinations.receiver.settings import UNKNOWN_NODE

REJECTION_CHARACTERS_MAX = 600
LINE_ID = re.compile(rb"line:([a-z0-9.-]{1,253}):[0-9]")
"""Each line of a test has an id such as line:app-control:17. The group is the pod's name."""


@dataclass(slots=True)
class _Output:
    first_rejection: str = ""
    nodes_by_pod: dict[str, set[str]] = field(default_factory=lambda: defaultdict(set))

    def as_json(self) -> dict[str, Any]:
        senders = {pod: sorted(nodes) for pod, nodes in self.nodes_by_pod.items()}
        return {"first_rejection": self.first_rejection, "senders": senders}


class Observations:
    """Collects observations from any thread. `output` is the number of a shipper's output."""

    def __init__(self, output_count: int) -> None:
        self._outputs = [_Output() for _ in range(output_count)]
        self._rejection_counts: Counter[tuple[int, str, str]] = Counter()
        self._lock = threading.Lock()

    def record_sender(self, output: int, node: str, body: bytes) -> None:
        """Record that a node has sent the lines in a body, even if they are duplicates."""
        if node in ("", UNKNOWN_NODE):
            return

        pods = set(LINE_ID.findall(body))
        with self._lock:
            for pod in pods:
                self._outputs[output].nodes_by_pod[pod.decode()].add(node)

    def keep_first_rejection(self, output: int, message: str) -> None:
        """Keep a rejection's message for the user, unless the output already has one."""
        observed = self._outputs[output]
        with self._lock:
            if not observed.first_rejection:
                observed.first_rejection = message.strip()[:REJECTION_CHARACTERS_MAX]

    def count_rejections(self, output: int, node: str, counts_by_reason: Mapping[str, int]) -> None:
        """Add to the numbers of a node's requests or bulk items that were rejected."""
        with self._lock:
            for reason, count in counts_by_reason.items():
                self._rejection_counts[output, node, reason] += count

    def rejection_counts(self) -> list[list[int | str]]:
        """Return each count above 0 with its output, node and reason: [0, "worker2", "429", 17]."""
        with self._lock:
            return [[*key, count] for key, count in self._rejection_counts.items() if count]

    def output_summaries(self) -> list[dict[str, Any]]:
        """Return each output's first rejection, and the nodes that have sent each pod's lines."""
        with self._lock:
            return [observed.as_json() for observed in self._outputs]
