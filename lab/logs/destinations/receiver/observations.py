"""Keeps what the receiver has observed besides the records: which node sent whose lines, and what was rejected."""

import re
import threading
from collections import Counter, defaultdict
from typing import Any

REJECTION_CHARACTERS_MAX = 600
UNKNOWN_NODE = "unknown"
"""The proxy gives this name to an address that belongs to no node."""
LINE_ID = re.compile(rb"line:([a-z0-9.-]{1,253}):[0-9]")


class Observations:
    """Holds the observations of all outputs, by their numbers. Any thread may call it."""

    def __init__(self, outputs: int) -> None:
        self._rejected: Counter[tuple[int, str, str]] = Counter()
        self._first_rejections = [""] * outputs
        self._senders: list[defaultdict[str, set[str]]] = [defaultdict(set) for _ in range(outputs)]
        self._lock = threading.Lock()

    def note_sender(self, output: int, node: str, body: bytes) -> None:
        """Note that a node has sent the lines in this body. It does not matter whether the server keeps them, since it may drop copies."""
        if node in ("", UNKNOWN_NODE):
            return
        pods = set(LINE_ID.findall(body))
        with self._lock:
            for pod in pods:
                self._senders[output][pod.decode()].add(node)

    def note_rejection(self, output: int, text: str) -> None:
        """Keep the description of a rejection, if it is the output's first."""
        with self._lock:
            self._first_rejections[output] = self._first_rejections[output] or text.strip()[:REJECTION_CHARACTERS_MAX]

    def count_rejection(self, output: int, node: str, reason: str, count: int = 1) -> None:
        """Count rejected requests or items."""
        with self._lock:
            self._rejected[output, node, reason] += count

    def rejections(self) -> list[list[int | str]]:
        """Return rows of output, node, reason and count."""
        with self._lock:
            return [[*key, count] for key, count in self._rejected.items() if count]

    def outputs(self) -> list[dict[str, Any]]:
        """Return the first rejection of each output, and the nodes that have sent each pod's lines."""
        with self._lock:
            return [
                {"first_rejection": rejection, "senders": {pod: sorted(nodes) for pod, nodes in senders.items()}}
                for rejection, senders in zip(self._first_rejections, self._senders, strict=True)
            ]
