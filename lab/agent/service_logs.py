"""Reads the logs of containers and of the kubelet from a node's file system, which works even if the node is starved."""

import contextlib
import gzip
import json
import re
from collections import Counter
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime
from itertools import accumulate
from pathlib import Path

from .failure import CommandFailed
from .logs import POD_LOGS_DIR
from .nodes import Node
from .protocol import REPLY_TIMEOUT_S

_TEN_SECONDS_CHARS = len("2019-01-14T12:00:0")
_WORD = re.compile(r"[A-Za-z]{3,}")
_WORDS_COMPARED = 8
"""Lines count as repetitions if this many of their first words agree."""


def read_kubelet_log(node: Node, since_utc_s: float) -> list[str]:
    """Return the kubelet's journal since this Unix time. journalctl runs outside the node's CPU cap.

    Raises:
        CommandFailed: journalctl failed.
    """
    options = ["--unit=kubelet", f"--since=@{int(since_utc_s)}", "--output=short-iso-precise", "--utc", "--no-hostname", "--quiet"]
    code, output = node.run(["journalctl", *options], REPLY_TIMEOUT_S)
    if code:
        raise CommandFailed("read the kubelet's journal", f"exit {code}: {output.strip()[-200:]}")
    return output.splitlines()


def read_container_log(root: Path, pod: str, container: str, since_utc_s: float) -> list[str]:
    """Return what a container has logged since then, also before a restart or a rotation. Each line starts with its time in UTC.

    Args:
        root: is the root of the node's file system.
        pod: is NAME_UID of a pod in the lab's namespace.
        container: is the container's name.
        since_utc_s: is a Unix time.

    Raises:
        OSError: the container has no log folder.
        ValueError: a name is a path, which could lead to the logs of other namespaces.
    """
    if not re.fullmatch(r"[\w.-]+/[\w-]+", folder := f"lab_{pod}/{container}"):
        raise ValueError(f"{folder} is not the log folder of a container")
    since = datetime.fromtimestamp(since_utc_s, UTC)
    entries: list[tuple[datetime, str]] = []
    for listed in sorted((root / POD_LOGS_DIR / folder).iterdir()):
        with contextlib.suppress(FileNotFoundError):  # The kubelet may be rotating it.
            file = Path(f"{root}/{listed.readlink()}") if listed.is_symlink() else listed  # Docker's link is absolute in the node.
            if file.suffix != ".tmp" and file.stat().st_mtime >= since_utc_s:
                entries += (entry for entry in _read_entries(file) if entry[0] >= since)
    entries.sort(key=lambda entry: entry[0])
    return [f"{time.astimezone(UTC).isoformat(timespec='milliseconds')} {text}" for time, text in entries]


def _read_entries(file: Path) -> Iterator[tuple[datetime, str]]:
    """Yield the time and text of each line, in the format of CRI or of Docker."""
    with gzip.open(file) if file.suffix == ".gz" else file.open("rb") as lines:
        for line in (raw.decode(errors="replace") for raw in lines):
            with contextlib.suppress(ValueError, KeyError):  # The last line may be incomplete.
                if line.startswith("{"):
                    entry = json.loads(line)
                    time, text = entry["time"], entry["log"]
                else:
                    time, _stream, _tag, text = line.split(" ", 3)
                yield datetime.fromisoformat(time), text.rstrip("\n")


def fit_lines(lines: Sequence[str], bytes_max: int) -> tuple[str, int]:
    """Return a text of at most `bytes_max`, and the number of lines that it leaves out. Each line must start with its time.

    Messages that repeat most within ten seconds go first, and then the oldest. An election makes Consul log an error for each blocking
    query, so the end of its log would have nothing else.
    """
    seen: Counter[tuple[str, ...]] = Counter()
    repetitions = []
    for line in lines:
        message = (line[:_TEN_SECONDS_CHARS], *_WORD.findall(line)[:_WORDS_COMPARED])
        seen[message] += 1
        repetitions.append(seen[message])
    ranked = sorted(range(len(lines)), key=lambda place: (repetitions[place], -place))
    totals = accumulate(len(lines[place].encode()) + 1 for place in ranked)
    kept = sorted(place for place, total in zip(ranked, totals, strict=True) if total <= bytes_max)
    return "".join(f"{lines[place]}\n" for place in kept), len(lines) - len(kept)
