"""Keeps what the receiver has observed besides the records.

The lab needs to know which node sent a pod's lines, because a shipper that reads other nodes' pods
can hide a loss. It needs the rejections to see that a fault took effect, and to explain why no line
has arrived.
"""

import re
import threading
from collections import Counter, defaultdict
from typing import Any

from lab.logs.destinations.receiver.settings import UNKNOWN_NODE

REJECTION_CHARACTERS_MAX = 600
LINE_ID = re.compile(rb"line:([a-z0-9.-]{1,253}):[0-9]")
"""Each line that a test writes has an id, line:POD:NUMBER. The group is the pod's name."""


class Observations:
    """Holds the observations of all outputs, by their numbers. Any thread may call its methods."""

    def __init__(self, output_count: int) -> None:
        self._rejection_counts: Counter[tuple[int, str, str]] = Counter()
        self._first_rejections = [""] * output_count  # "" means that there was none yet.
        self._nodes_by_pod: list[dict[str, set[str]]] = [
            defaultdict(set) for _ in range(output_count)
        ]
        self._lock = threading.Lock()

    def note_sender(self, output: int, node: str, body: bytes) -> None:
        """Note that a node has sent the lines in a body, even if they are dropped as duplicates."""
        if node in ("", UNKNOWN_NODE):
            return

        pods = set(LINE_ID.findall(body))
        with self._lock:
            for pod in pods:
                self._nodes_by_pod[output][pod.decode()].add(node)

    def note_rejection(self, output: int, description: str) -> None:
        """Keep the description of a rejection, if it is the output's first."""
        with self._lock:
            if not self._first_rejections[output]:
                self._first_rejections[output] = description.strip()[:REJECTION_CHARACTERS_MAX]

    def count_rejection(self, output: int, node: str, reason: str, count: int = 1) -> None:
        with self._lock:
            self._rejection_counts[output, node, reason] += count

    def rejections(self) -> list[list[int | str]]:
        """Return rows of output, node, reason and count, such as [0, "worker2", "429", 17]."""
        with self._lock:
            return [[*key, count] for key, count in self._rejection_counts.items() if count]

    def outputs(self) -> list[dict[str, Any]]:
        """Return each output's first rejection, and the nodes that have sent each pod's lines."""
        summaries = []
        with self._lock:
            for output, nodes_by_pod in enumerate(self._nodes_by_pod):
                rejection = self._first_rejections[output]
                senders = {pod: sorted(nodes) for pod, nodes in nodes_by_pod.items()}
                summaries.append({"first_rejection": rejection, "senders": senders})
        return summaries
