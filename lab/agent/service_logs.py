"""Reads the logs of containers and of the kubelet, so that a run can store them.

The logs come straight from the node's file system, which works even if the node is starved.
"""

import contextlib
import gzip
import json
import re
from collections import Counter
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime
from operator import itemgetter
from pathlib import Path

from .failure import CommandFailed
from .nodes import POD_LOGS_DIR, Node
from .protocol import REPLY_TIMEOUT_S

_TEN_SECONDS_CHARS = len("2019-01-14T12:00:0")
"""Lines of the same ten seconds agree in this many characters."""
_WORD_PATTERN = re.compile(r"[A-Za-z]{3,}")
_WORDS_COMPARED = 8
"""Lines count as repetitions if this many of their first words agree."""


def read_kubelet_log(node: Node, since_utc_s: float) -> list[str]:
    """Return the kubelet's journal since this Unix time, without using the node's own CPU quota.

    Raises:
        CommandFailed: journalctl failed.
    """
    selection = ["--unit=kubelet", f"--since=@{int(since_utc_s)}"]
    layout = ["--output=short-iso-precise", "--utc", "--no-hostname", "--quiet"]
    code, output = node.run(["journalctl", *selection, *layout], REPLY_TIMEOUT_S)
    if code:
        raise CommandFailed("read the kubelet's journal", f"exit {code}: {output.strip()[-200:]}")
    return output.splitlines()


def read_container_log(root: Path, pod: str, container: str, since_utc_s: float) -> list[str]:
    """Return what a container has logged, also before a restart or a rotation.

    Each line starts with its time in UTC.

    Args:
        root: is the root of the node's file system.
        pod: is NAME_UID of a pod in the lab's namespace.
        container: is the container's name.
        since_utc_s: is a Unix time. Earlier lines are left out.

    Raises:
        OSError: the container has no log folder.
        ValueError: a name is a path, which could lead to the logs of other namespaces.
    """
    folder = f"lab_{pod}/{container}"
    if not re.fullmatch(r"[\w.-]+/[\w-]+", folder):
        raise ValueError(f"{folder} is not the log folder of a container")

    since = datetime.fromtimestamp(since_utc_s, UTC)
    entries: list[tuple[datetime, str]] = []
    for path in sorted((root / POD_LOGS_DIR / folder).iterdir()):
        with contextlib.suppress(FileNotFoundError):  # The kubelet may be rotating the file.
            # With Docker, the log is a link to an absolute path in the node's file system.
            file = Path(f"{root}/{path.readlink()}") if path.is_symlink() else path
            if file.suffix != ".tmp" and file.stat().st_mtime >= since_utc_s:
                entries += _read_entries(file, since)
    entries.sort(key=itemgetter(0))

    lines = []
    for logged_at, text in entries:
        timestamp = logged_at.astimezone(UTC).isoformat(timespec="milliseconds")
        lines.append(f"{timestamp} {text}")
    return lines


def _read_entries(file: Path, since: datetime) -> Iterator[tuple[datetime, str]]:
    """Yield the time and the text of each line from `since` on, in Docker's format or CRI's."""
    with gzip.open(file) if file.suffix == ".gz" else file.open("rb") as log:
        for raw_line in log:
            line = raw_line.decode(errors="replace")
            try:
                if line.startswith("{"):
                    fields = json.loads(line)
                    timestamp = fields["time"]
                    text = fields["log"]
                else:
                    timestamp, _stream, _tag, text = line.split(" ", 3)
                logged_at = datetime.fromisoformat(timestamp)
            except (ValueError, KeyError):  # The last line may be incomplete.
                continue

            if logged_at >= since:
                yield logged_at, text.rstrip("\n")


def fit_lines(lines: Sequence[str], bytes_max: int) -> tuple[str, int]:
    """Return a text of at most `bytes_max`, and the number of lines that it leaves out.

    Keeping only the end of a log would not do: an election makes Consul log an error for each
    blocking query, so the end would have nothing else. Instead, the messages that repeat most
    within ten seconds are dropped first, and then the oldest. Each line must start with its time.
    """
    repetitions = _repetition_numbers(lines)
    best_first = sorted(range(len(lines)), key=lambda index: (repetitions[index], -index))

    # The sum includes the lines that do not fit. So the first of them ends the selection, and no
    # worse line gets in just because it is shorter.
    kept_indexes = []
    bytes_up_to_here = 0
    for index in best_first:
        bytes_up_to_here += len(lines[index].encode()) + 1
        if bytes_up_to_here <= bytes_max:
            kept_indexes.append(index)

    text = "".join(f"{lines[index]}\n" for index in sorted(kept_indexes))
    return text, len(lines) - len(kept_indexes)


def _repetition_numbers(lines: Sequence[str]) -> list[int]:
    """Number the copies of each message within ten seconds: lines A, A, B, A give 1, 2, 1, 3."""
    counts: Counter[tuple[str, ...]] = Counter()
    repetitions = []
    for line in lines:
        first_words = _WORD_PATTERN.findall(line)[:_WORDS_COMPARED]
        message = (line[:_TEN_SECONDS_CHARS], *first_words)
        counts[message] += 1
        repetitions.append(counts[message])
    return repetitions
