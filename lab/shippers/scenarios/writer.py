"""Writes numbered log lines to stdout, in a pod of a shipper test.

This program runs on the workload's image, and needs only the standard library. The lab controls it
through a JSON file on the node, the *order* (`lab.shippers.testbed.Order`). Besides the counted
lines it writes heartbeats, which have their own numbers and show whether the shipper still sends.
Each of the two has a *tally*, a file with the number of lines so far (`lab.logs.tally`).

This order asks for 50 lines a second, of which line 7 has a text of 20 KB:

    {"lines_per_s": 50, "heartbeats_per_s": 10, "sizes": {"7": 20000}}

Many configs mask text that looks like a secret, so the lines have no long words or numbers.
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
TALLY_BYTES = 64
TEXT = (
    "served from memory with the upstreams catalog and cart and price "
    "in less time than the budget allows for this page."
)
WORD_LETTERS = 15
"""Masks usually start at 16 characters. With shorter words, 2 MB would compress to below 1 MiB."""
_WORDS = TEXT.replace(".", " ").replace(" ", ",") * 40
"""Texts of up to this length, about 4 KB, are cut from these words."""
_LETTERS = bytes(b"abcdefghijklmnopqrstuvwxyz"[byte % 26] for byte in range(256))
"""This table for `bytes.translate` turns any byte into a letter."""


def format_line(
    name: str,
    number: int,
    size: int | None = None,
    status: int | str | None = None,
    text: str = TEXT,
) -> str:
    """Return a JSON line with a text of `size` bytes, or else with `text`.

    `status` is an optional further field, whose type a scenario can change. The message states the
    length of its text, so that a truncated line can be recognized:

        {"level": "info", "seq": 7, "message": "line:app-control:7:6:hello."}
    """
    if size:
        text = _text_of_size(size)

    field = "" if status is None else f'"status": {json.dumps(status)}, '
    message = f"line:{name}:{_with_digit_groups(number)}:{_with_digit_groups(len(text))}:{text}"
    return f'{{"level": "info", "seq": {number}, {field}"message": "{message}"}}\n'


def _text_of_size(size: int) -> str:
    if size <= len(_WORDS):
        return _WORDS[: size - 1] + "."

    # A long text has random words, because a server's limit may apply after compression.
    letters = bytearray(os.urandom(size - 1).translate(_LETTERS))

    # Commas separate the words, because a shipper may trim a space where the runtime splits a line.
    commas = len(letters) // (WORD_LETTERS + 1)
    letters[WORD_LETTERS :: WORD_LETTERS + 1] = b"," * commas
    return letters.decode() + "."


def _with_digit_groups(number: int) -> str:
    """Write 12345 as `12_345`, because a config may mask long runs of digits."""
    return str(number) if number < 10_000 else f"{number:_}"


class Stream:
    """Writes the lines with one name, and counts them in a tally."""

    def __init__(self, name: str, folder: str) -> None:
        self._name = name
        self._carried_fraction = 0.0

        # The lab reads this file from the node. It has eight counters, and the first is for lines.
        file = os.open(f"{folder}/{name}", os.O_RDWR | os.O_CREAT, 0o644)
        os.ftruncate(file, TALLY_BYTES)
        self._tally = memoryview(mmap.mmap(file, TALLY_BYTES)).cast("Q")

    @property
    def written(self) -> int:
        """Return the lines so far, with those of earlier containers and pods of this name."""
        return self._tally[0]

    def write(self, lines: float, order: dict[str, Any]) -> None:
        """Write this many lines as the order says. A fraction carries over to the next call."""
        whole_lines, self._carried_fraction = divmod(self._carried_fraction + lines, 1)
        last = self.written + int(whole_lines)
        if order.get("lines_max"):
            last = min(last, order["lines_max"])
        numbers = range(self.written + 1, last + 1)

        # The order can give single lines a size or a text. The others cycle through usual sizes.
        sizes = order.get("sizes") or {}
        texts = order.get("texts") or {}
        usual_sizes = order.get("text_bytes") or [None]  # Without a size, a line has `TEXT`.
        status = order.get("status")

        batch = []
        for number in numbers:
            key = str(number)
            size = sizes.get(key, usual_sizes[number % len(usual_sizes)])
            batch.append(format_line(self._name, number, size, status, texts.get(key, TEXT)))
        sys.stdout.write("".join(batch))
        sys.stdout.flush()
        self._tally[0] += len(numbers)


def read_order(path: str) -> dict[str, Any]:
    """Return the current order. Without one, nothing is written."""
    try:
        with open(path, encoding="utf-8") as file:
            return dict(json.load(file))
    except (OSError, ValueError):
        return {}


def main(pod: str, orders: str, tallies: str) -> None:
    """Write until SIGTERM, which takes effect between two writes so that the tally is exact."""
    stop_signals: list[int] = []
    signal.signal(signal.SIGTERM, lambda number, _: stop_signals.append(number))

    counted = Stream(pod, tallies)
    heartbeats = Stream(pod + HEARTBEAT_SUFFIX, tallies)
    heartbeats.write(FIRST_HEARTBEATS, {})

    last_s = time.monotonic() - INTERVAL_S
    written_at_start = counted.written
    while not stop_signals:
        order = read_order(f"{orders}/{pod}")
        now_s = time.monotonic()
        elapsed_s = now_s - last_s
        last_s = now_s

        counted.write(order.get("lines_per_s", 0) * elapsed_s, order)
        heartbeats.write(order.get("heartbeats_per_s", 0) * elapsed_s, {})

        # The restarted container finds the same order, and must not crash again.
        if written_at_start < order.get("crash_after", 0) <= counted.written:
            sys.exit(1)
        time.sleep(INTERVAL_S)


if __name__ == "__main__":
    main(*sys.argv[1:])
