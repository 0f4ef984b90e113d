"""Counts the gossip messages that Consul agents have dropped, from their logs on the nodes.

Consul's gossip library, memberlist, drops a message when its hand-off queue is full. It reports
that only in its log, and not in its telemetry.
"""

import glob
import os
import threading
from collections import Counter
from pathlib import Path
from stat import S_ISLNK
from typing import Final

from .failure import CommandFailed
from .nodes import POD_LOGS_DIR

_CONSUL_LOGS_GLOB: Final = "lab_*/consul*/*.log*"
"""At 10 MiB, the kubelet rotates a log from 0.log to 0.log.TIME."""
_COMPRESSED_SUFFIXES: Final = (".gz", ".tmp")
"""The kubelet compresses all rotated logs but the latest."""
_DROPPED_MESSAGE_TEXT: Final = b"handler queue full, dropping message"
"""This text is from net.go in hashicorp/memberlist, both before and after its queue was replaced in
August 2018."""
_DROPPED_DEATH_TEXT: Final = _DROPPED_MESSAGE_TEXT + b" (5)"
"""The number is the message's type."""


class ConsulLogs:
    """Follows the logs of the Consul agents and servers on each node, and reads each byte once."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._offsets: dict[tuple[str, int], int] = {}
        """The bytes read from each log, by its folder and inode, which survive a rotation."""
        self._dropped_by_root: Counter[Path] = Counter()
        self._dropped_deaths_by_root: Counter[Path] = Counter()

    def count_dropped_messages(self, root: Path) -> int:
        """Read what the logs under a node's `root` have gained, and return that node's total.

        Messages stay counted after their log is deleted.

        Raises:
            CommandFailed: the node has no logs.
        """
        logs_folder = root / POD_LOGS_DIR
        if not logs_folder.is_dir():
            raise CommandFailed("read the logs of a node", f"no {logs_folder}")

        pattern = f"{glob.escape(str(logs_folder))}/{_CONSUL_LOGS_GLOB}"
        with self._lock:
            # `Path.glob` costs several times as much CPU.
            for file in glob.iglob(pattern):  # noqa: PTH207
                if not file.endswith(_COMPRESSED_SUFFIXES):
                    new_lines = self._read_new_lines(file, root)
                    self._dropped_by_root[root] += new_lines.count(_DROPPED_MESSAGE_TEXT)
                    self._dropped_deaths_by_root[root] += new_lines.count(_DROPPED_DEATH_TEXT)
            return self._dropped_by_root[root]

    def count_dropped_deaths(self, root: Path) -> int:
        """Return those of `count_dropped_messages` that reported the death of a member."""
        self.count_dropped_messages(root)
        return self._dropped_deaths_by_root[root]

    def _read_new_lines(self, file: str, root: Path) -> bytes:
        """Return the complete lines that a log has gained, or nothing if the log is gone."""
        folder = file.rpartition("/")[0]
        try:
            stat = os.lstat(file)
            if S_ISLNK(stat.st_mode):
                # With Docker, the log is a link to an absolute path in the node's file system.
                file = f"{root}/{Path(file).readlink()}"
            elif stat.st_size == self._offsets.get((folder, stat.st_ino)):
                return b""  # The log has not grown, so it need not be opened.

            with Path(file).open("rb") as log:
                stat = os.fstat(log.fileno())
                log_id = (folder, stat.st_ino)
                offset = self._offsets.get(log_id, 0)
                if offset > stat.st_size:  # This is a new file that reuses the inode.
                    offset = 0
                log.seek(offset)
                added = log.read()
        except OSError:
            return b""

        complete_lines = added[: added.rfind(b"\n") + 1]
        self._offsets[log_id] = offset + len(complete_lines)
        return complete_lines
