"""Runs a program in its own process group that ends when the lab ends.

The program reads its standard input and exits when that closes, which also happens if the lab is killed. PR_SET_PDEATHSIG would react to the end of the
thread that started it, not of the process.
"""

import contextlib
import os
import shlex
import subprocess
import threading
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import IO

from lab.adapters import shell
from lab.core.errors import Unavailable


class ChildProcess:
    """A running program, and our end of its standard input.

    Args:
        argv: program and arguments; not interpreted by a shell.
        log: file for both output streams; appended to. Without one, standard output is `output`.
        env: variables that override the inherited ones.
        errors: file for standard error if there is no `log`; dropped by default.

    Raises:
        Unavailable: the program cannot be started.
    """

    def __init__(
        self, argv: Sequence[str], log: Path | None = None, env: Mapping[str, str] | None = None, errors: Path | None = None
    ) -> None:
        try:
            with (log or errors or Path(os.devnull)).open("ab") as sink:
                out, env = sink if log else subprocess.PIPE, {**os.environ, **(env or {})}
                self._child = subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=out, stderr=sink, env=env, start_new_session=True)
        except OSError as refused:
            raise Unavailable(f"run {shlex.join(argv)}", str(refused)) from refused
        assert self._child.stdin is not None
        self._leash = self._child.stdin
        self._sending = threading.Lock()

    @property
    def code(self) -> int | None:
        """Its exit code, or None while it runs."""
        return self._child.poll()

    @property
    def output(self) -> IO[bytes]:
        """Standard output of a program without a log; the caller closes it."""
        assert self._child.stdout is not None
        return self._child.stdout

    def send(self, word: bytes) -> None:
        """Write to its standard input, unless it has ended or is released. Thread-safe."""
        with self._sending, contextlib.suppress(OSError, ValueError):
            os.write(self._leash.fileno(), word)

    def release(self, within_s: float | None) -> None:
        """Close its standard input and wait for it to end; after `within_s` it is left running. Idempotent."""
        self._leash.close()
        with contextlib.suppress(subprocess.TimeoutExpired):
            self._child.wait(within_s)

    def end(self, grace_s: float) -> None:
        """End it now, as `shell.end` does. Idempotent."""
        shell.end(self._child, grace_s)
        self._leash.close()
