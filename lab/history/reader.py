"""Parses the file of a history into validated events.

A history can have hundreds of megabytes, so its lines are parsed in batches by a fast parser. A
batch that fails is parsed again line by line, which finds the damaged line or accepts an unusual
one. The last line may be incomplete, because the run was killed or is still writing it.
"""

import json
import zlib
from collections.abc import Iterable, Iterator, Sequence
from itertools import islice, pairwise
from pathlib import Path
from typing import Any

from pydantic_core import from_json

from lab.core.errors import Refused
from lab.core.stored import find_stored, open_stored, uncompressed_bytes
from lab.history.event_fields import validation_error
from lab.history.events import Event

HISTORY_BYTES_MAX = 400_000_000
"""The limit is three times what the longest experiment (four hours) writes. Reading that much takes
about 2 GB of memory."""

UNREADABLE = (OSError, EOFError, zlib.error)
"""A plain or compressed file raises one of these if it cannot be read."""

PARSE_BATCH_LINES = 1000
"""Parsing this many lines at once takes half the time of parsing them one by one."""


def read_events(path: Path) -> list[Event]:
    """Return all events of a plain or compressed history.

    Raises:
        Refused: the file does not exist, cannot be read, is too large, or has an invalid line.
    """
    what = f"read the history {path}"
    try:
        if find_stored(path) is None:
            raise Refused(what, "no such file", "choose the folder of a run: ls runs")
        refuse_too_large(path)
        events = _parse_file(path)
        _require_written_order(events)
    except UNREADABLE as error:
        raise unreadable_history_error(path, error) from error
    except ValueError as error:
        raise Refused(what, str(error), "restore the file") from error
    except MemoryError as error:
        cause = f"too little memory for {_megabytes(uncompressed_bytes(path))}"
        raise Refused(what, cause, "close other programs, or use a larger machine") from error
    return events


def refuse_too_large(path: Path) -> None:
    """Check a history's size before reading it, which could take minutes and fill the memory.

    Raises:
        OSError, EOFError, zlib.error: the file cannot be read, is cut off, or is damaged.
        Refused: the file is larger than `HISTORY_BYTES_MAX`.
    """
    size = uncompressed_bytes(path)
    if size <= HISTORY_BYTES_MAX:
        return

    # A compressed file that is cut off has no size at its end, so its content must confirm this.
    with open_stored(path) as file:
        file.seek(HISTORY_BYTES_MAX)
        if not file.read(1):
            return
    raise Refused(
        f"read the history {path}",
        f"it has {_megabytes(size)}; the limit is {_megabytes(HISTORY_BYTES_MAX)}",
        "run the experiment again with shorter phases or fewer pods",
    )


def unreadable_history_error(path: Path, error: Exception) -> Refused:
    """Return the user's error for one of `UNREADABLE`."""
    if isinstance(error, EOFError):
        return Refused(f"read the history {path}", "the file is cut off", "copy it again")

    cause = getattr(error, "strerror", None) or str(error)
    return Refused(f"read the history {path}", cause, "restore the file, or make it readable")


def _megabytes(size: int) -> str:
    return f"{size / 1e6:,.0f} MB"


def _parse_file(path: Path) -> list[Event]:
    events: list[Event] = []
    with open_stored(path) as file:
        unread_lines = _lines_written_so_far(file)
        first_number = 1
        while batch := list(islice(unread_lines, PARSE_BATCH_LINES)):
            try:
                events += _parse_batch(batch)
            except ValueError:
                events += _parse_line_by_line(batch, first_number)
            first_number += len(batch)
    return events


def _lines_written_so_far(file: Iterable[bytes]) -> Iterator[bytes]:
    for line in file:
        yield line
        # A run in progress may append the rest of this line, which would be read as another line.
        if not line.endswith(b"\n"):
            return


def _parse_batch(lines: Sequence[bytes]) -> list[Event]:
    """Parse the lines as the items of one JSON array."""
    objects = from_json(b"[" + b",".join(lines) + b"]", allow_inf_nan=False)
    if len(objects) != len(lines):
        raise ValueError("a line holds more than an event")
    return [_to_event(parsed) for parsed in objects]


def _parse_line_by_line(lines: Sequence[bytes], first_number: int) -> Iterator[Event]:
    """Skip empty lines and an incomplete last one, and name any other line that is invalid."""
    for number, line in enumerate(lines, start=first_number):
        if line.isspace():
            continue
        try:
            yield parse_event(line)
        except ValueError as error:
            if number > 1 and not line.endswith(b"\n"):
                return
            raise ValueError(f"line {number} is not an event: {error}") from error


def _require_written_order(events: Sequence[Event]) -> None:
    """Raise `ValueError` if lines were reordered or duplicated."""
    for earlier, later in pairwise(events):
        if later.seq <= earlier.seq:
            raise ValueError(
                f"its lines are not in the order of writing: event {later.seq} comes too late"
            )


def parse_event(line: str | bytes) -> Event:
    """Parse one line of a history. NaN and Infinity become missing values.

    Raises:
        ValueError: the line is not an event.
    """
    try:
        return _to_event(from_json(line, allow_inf_nan=False))
    except ValueError:
        return _to_event(_parse_leniently(line))


def _parse_leniently(line: str | bytes) -> Any:
    """Parse with Python's own module, which unlike the fast one accepts NaN and lone surrogates."""
    try:
        text = line if isinstance(line, str) else line.decode()
        parsed = json.loads(text, parse_constant=lambda _: None)
        # Encoding it again replaces each lone surrogate with a question mark.
        return from_json(json.dumps(parsed, ensure_ascii=False).encode(errors="replace"))
    except UnicodeDecodeError as error:
        raise ValueError(f"byte 0x{error.object[error.start]:x} is not UTF-8") from error
    except RecursionError as error:
        raise ValueError("too deeply nested") from error


def _to_event(parsed: Any) -> Event:
    """Validate a parsed line. Its dictionary becomes the event's fields, without being copied."""
    try:
        seq = parsed.pop("seq")
        at_s = parsed.pop("at_s")
        kind = parsed.pop("kind")
        cause = parsed.pop("cause")
    except KeyError as error:
        raise ValueError(f"it has no {error.args[0]}") from error
    except (AttributeError, TypeError) as error:
        raise ValueError("it is no JSON object") from error

    if type(seq) is not int or not (cause is None or type(cause) is int):
        raise ValueError("seq and cause must be whole numbers")
    if problem := validation_error(kind, at_s, parsed):
        raise ValueError(problem)
    return Event(seq, at_s, kind, cause, parsed)
