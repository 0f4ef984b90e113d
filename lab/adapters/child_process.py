"""Runs a program in its own process group, and makes it exit when the lab exits.

The program must exit when its standard input closes, which also happens if the lab is killed. PR_SET_PDEATHSIG does not work here,
because it fires when the starting thread ends.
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
    """Starts a program and holds the write end of its standard input.

    Args:
        argv: program and arguments; not interpreted by a shell.
        log: a file to append both output streams to. Without it, the caller reads standard output from `output`.
        env: variables that override the inherited ones.
        errors: file for standard error if there is no `log`; dropped by default.
        pass_fds: file descriptors that the program inherits.

    Raises:
        Unavailable: the program cannot be started.
    """

    def __init__(
        self,
        argv: Sequence[str],
        log: Path | None = None,
        env: Mapping[str, str] | None = None,
        errors: Path | None = None,
        pass_fds: Sequence[int] = (),
    ) -> None:
        try:
            with (log or errors or Path(os.devnull)).open("ab") as sink:
                out, env = sink if log else subprocess.PIPE, {**os.environ, **(env or {})}
                self._child = subprocess.Popen(
                    argv, stdin=subprocess.PIPE, stdout=out, stderr=sink, env=env, start_new_session=True, pass_fds=pass_fds
                )
        except OSError as error:
            raise Unavailable(f"run {shlex.join(argv)}", str(error)) from error
        assert self._child.stdin is not None
        self._stdin = self._child.stdin
        self._sending = threading.Lock()

    @property
    def pid(self) -> int:
        """Return the program's process id."""
        return self._child.pid

    @property
    def code(self) -> int | None:
        """Return the exit code, or None while the program runs."""
        return self._child.poll()

    @property
    def output(self) -> IO[bytes]:
        """Return the standard output of a program that has no log file. The caller closes it."""
        assert self._child.stdout is not None
        return self._child.stdout

    def send(self, message: bytes) -> None:
        """Write to the program's standard input, unless that is closed. This method is thread-safe."""
        with self._sending, contextlib.suppress(OSError, ValueError):
            os.write(self._stdin.fileno(), message)

    def close_stdin_and_wait(self, within_s: float | None) -> None:
        """Close the program's standard input and wait for it to exit. After `within_s`, the program is left running."""
        self._stdin.close()
        self.wait(within_s)

    def wait(self, within_s: float | None) -> None:
        """Wait for the program to exit. After `within_s`, it is left running."""
        with contextlib.suppress(subprocess.TimeoutExpired):
            self._child.wait(within_s)

    def end(self, grace_s: float) -> None:
        """Terminate the program, and kill it after `grace_s`. This method is idempotent."""
        shell.terminate(self._child, grace_s)
        self._stdin.close()
