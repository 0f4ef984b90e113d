"""Writes numbered log lines to stdout, in a pod of a shipper test. It runs on the workload's image and needs only the standard library.

The lab controls it through a JSON file on the node (`lab.shippers.testbed.Order`). Besides the counted lines it writes heartbeats, which
have their own numbers and show whether the shipper still sends. Each of the two has a tally (`lab.logs.tally`).
"""

# pathlib costs as much to import as the rest of this program, and the pod has no Clock.
# ruff: noqa: PTH123, TID251

import json
import mmap
import os
import signal
import sys
import time
from typing import Any

HEARTBEAT_SUFFIX = ".heartbeat"
INTERVAL_S = 0.2
FIRST_HEARTBEATS = 10
"""Filebeat ignores a file until it has 1,024 bytes."""
TEXT = "served from memory with the upstreams catalog and cart and price in less time than the budget allows for this page."
WORD_LETTERS = 15
"""Rules that mask keys usually start at 16 characters or more. Shorter words would compress the oversized line below 1 MiB."""
_WORDS = TEXT.replace(".", " ").replace(" ", ",") * 40
_LETTERS = bytes(b"abcdefghijklmnopqrstuvwxyz"[byte % 26] for byte in range(256))


def format_line(name: str, number: int, size: int | None = None, status: int | str | None = None, text: str = TEXT) -> str:
    """Return a line with a text of this many bytes, or else this text. Its message has no long word or number, which a config may mask."""
    if size and size <= len(_WORDS):
        text = _WORDS[: size - 1] + "."
    elif size:  # A long line is random, because a server's limit may apply after compression.
        letters = bytearray(os.urandom(size - 1).translate(_LETTERS))
        # Commas separate the words, because a shipper may trim a space at which the runtime splits the line.
        letters[WORD_LETTERS :: WORD_LETTERS + 1] = b"," * (len(letters) // (WORD_LETTERS + 1))
        text = letters.decode() + "."
    field = "" if status is None else f'"status": {json.dumps(status)}, '
    return f'{{"level": "info", "seq": {number}, {field}"message": "line:{name}:{_grouped(number)}:{_grouped(len(text))}:{text}"}}\n'


def _grouped(number: int) -> str:
    return str(number) if number < 10_000 else f"{number:_}"


class Stream:
    """Writes the lines with one name, and counts them in a tally."""

    def __init__(self, name: str, folder: str) -> None:
        self._name = name
        self._due = 0.0
        file = os.open(f"{folder}/{name}", os.O_RDWR | os.O_CREAT, 0o644)
        os.ftruncate(file, 64)
        self._tally = memoryview(mmap.mmap(file, 64)).cast("Q")

    @property
    def written(self) -> int:
        """Return the lines so far, including those of earlier containers and pods with this name."""
        return self._tally[0]

    def write(self, lines: float, order: dict[str, Any]) -> None:
        """Write this many lines. A fraction is carried over to the next call."""
        self._due += lines
        first = self._tally[0] + 1
        last = min(first + int(self._due) - 1, order.get("lines_max") or sys.maxsize)
        self._due %= 1
        sizes, usual, status = order.get("sizes") or {}, order.get("text_bytes") or [None], order.get("status")
        texts = order.get("texts") or {}
        sys.stdout.write(
            "".join(
                format_line(self._name, n, sizes.get(str(n), usual[n % len(usual)]), status, texts.get(str(n), TEXT))
                for n in range(first, last + 1)
            )
        )
        sys.stdout.flush()
        self._tally[0] = max(last, first - 1)


def read_order(path: str) -> dict[str, Any]:
    """Return the current order. Without one, nothing is written."""
    try:
        with open(path, encoding="utf-8") as file:
            return dict(json.load(file))
    except (OSError, ValueError):
        return {}


def main(pod: str, orders: str, tallies: str) -> None:
    """Write until SIGTERM, which takes effect between two writes so that the tally is exact."""
    stopped: list[int] = []
    signal.signal(signal.SIGTERM, lambda number, _: stopped.append(number))
    counted, heartbeats = Stream(pod, tallies), Stream(pod + HEARTBEAT_SUFFIX, tallies)
    heartbeats.write(FIRST_HEARTBEATS, {})
    last_s, written_before = time.monotonic() - INTERVAL_S, counted.written
    while not stopped:
        order, now_s = read_order(f"{orders}/{pod}"), time.monotonic()
        elapsed_s, last_s = now_s - last_s, now_s
        counted.write(order.get("lines_per_s", 0) * elapsed_s, order)
        heartbeats.write(order.get("heartbeats_per_s", 0) * elapsed_s, {})
        if written_before < order.get("crash_after", 0) <= counted.written:
            sys.exit(1)
        time.sleep(INTERVAL_S)


if __name__ == "__main__":
    main(*sys.argv[1:])
