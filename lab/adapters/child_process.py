"""Runs a program in the background, and makes it exit when the lab exits.

The program must exit when its standard input closes, which also happens if the lab is killed.
PR_SET_PDEATHSIG does not work here, because it fires when the starting thread ends. For a program
that runs to its end while the caller waits, use `lab.adapters.shell`.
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
    """Starts a program in its own process group, and holds the write end of its standard input.

    Args:
        argv: the program and its arguments, which no shell interprets.
        log: a file to append both output streams to. Without it, the caller reads `output`.
        env: variables that override the inherited ones.
        errors: a file for standard error if there is no `log`. By default, errors are dropped.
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
        stderr_path = log or errors or Path(os.devnull)
        environment = {**os.environ, **(env or {})}

        try:
            with stderr_path.open("ab") as stderr:
                self._child = subprocess.Popen(
                    argv,
                    stdin=subprocess.PIPE,
                    stdout=stderr if log else subprocess.PIPE,
                    stderr=stderr,
                    env=environment,
                    start_new_session=True,
                    pass_fds=pass_fds,
                )
        except OSError as error:
            raise Unavailable(f"run {shlex.join(argv)}", str(error)) from error

        assert self._child.stdin is not None
        self._stdin = self._child.stdin
        self._stdin_lock = threading.Lock()

    @property
    def pid(self) -> int:
        return self._child.pid

    @property
    def code(self) -> int | None:
        """Return the exit code, or None while the program runs."""
        return self._child.poll()

    @property
    def has_failed(self) -> bool:
        """Return whether the program has exited with a code other than 0."""
        return self.code not in (None, 0)

    @property
    def output(self) -> IO[bytes]:
        """Return the standard output of a program that has no log file. The caller closes it."""
        assert self._child.stdout is not None
        return self._child.stdout

    def send(self, message: bytes) -> None:
        """Write to the program's standard input, unless that is closed. Any thread may call it."""
        with self._stdin_lock, contextlib.suppress(OSError, ValueError):
            os.write(self._stdin.fileno(), message)

    def close_stdin(self) -> None:
        """Ask the program to exit by closing its standard input."""
        self._stdin.close()

    def close_stdin_and_wait(self, within_s: float | None) -> None:
        self.close_stdin()
        self.wait(within_s)

    def wait(self, within_s: float | None) -> None:
        """Wait for the program to exit. After `within_s`, the program is left running."""
        with contextlib.suppress(subprocess.TimeoutExpired):
            self._child.wait(within_s)

    def end(self, grace_s: float) -> None:
        """Terminate the program, and kill it after `grace_s`. The call is idempotent."""
        shell.terminate(self._child, grace_s)
        self._stdin.close()
