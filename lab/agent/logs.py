"""Counts messages that Consul agents dropped, from their logs in the nodes' file systems.

memberlist reports a full hand-off queue only in its log, not in its telemetry.
"""

import glob
import os
import threading
from collections import Counter
from pathlib import Path
from stat import S_ISLNK
from typing import Final

from .failure import CommandFailed

POD_LOGS_DIR: Final = "var/log/pods"
_AGENT_LOGS_GLOB: Final = "lab_*/consul*/*.log*"
"""The kubelet rotates a log at 10 MiB from 0.log to 0.log.TIME, and compresses all rotated logs but the latest."""
_COMPRESSED_SUFFIXES: Final = (".gz", ".tmp")
_DROPPED_LOG_TEXT: Final = b"handler queue full, dropping message"
"""This message is from hashicorp/memberlist net.go. The queue that replaced the old one in August 2018 logs the same text."""


class AgentLogs:
    """Follows the logs of the Consul agents and servers on each node, and reads each byte once."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._offsets: dict[tuple[str, int], int] = {}
        self._dropped: Counter[Path] = Counter()

    def dropped(self, root: Path) -> int:
        """Return how many messages the agents dropped because their hand-off queue was full. Deleted logs count as far as read.

        Args:
            root: is the root of the node's file system.

        Raises:
            CommandFailed: the node has no logs.
        """
        logs = root / POD_LOGS_DIR
        if not logs.is_dir():
            raise CommandFailed("read the logs of a node", f"no {logs}")
        with self._lock:
            for file in glob.iglob(f"{glob.escape(str(logs))}/{_AGENT_LOGS_GLOB}"):  # noqa: PTH207  # `Path.glob` costs several times as much.
                if not file.endswith(_COMPRESSED_SUFFIXES):
                    self._dropped[root] += self._read_new_lines(file, root).count(_DROPPED_LOG_TEXT)
            return self._dropped[root]

    def _read_new_lines(self, file: str, root: Path) -> bytes:
        """Return the complete lines that were added to a log since the last read, or nothing if the log is gone.

        A log is identified by its folder and inode, which survive a rotation. If it is shorter than what was read, it is a new file that
        reuses the inode.
        """
        folder = file.rpartition("/")[0]
        try:
            stat = os.lstat(file)
            if S_ISLNK(stat.st_mode):  # With Docker, the log is a link to an absolute path in the node's file system.
                file = f"{root}/{Path(file).readlink()}"
            elif stat.st_size == self._offsets.get((folder, stat.st_ino)):
                return b""
            with Path(file).open("rb") as opened:
                stat = os.fstat(opened.fileno())
                log = (folder, stat.st_ino)
                start = self._offsets.get(log, 0)
                start = start if start <= stat.st_size else 0
                opened.seek(start)
                new = opened.read()
        except OSError:
            return b""
        lines = new[: new.rfind(b"\n") + 1]
        self._offsets[log] = start + len(lines)
        return lines
