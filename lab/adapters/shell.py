"""Runs programs with a timeout and an optional log file, and raises errors that name the command.

Despite the module's name, no shell interprets the arguments. Every program gets its own session, so
that a time-out or an interrupt also ends its children. Its environment points docker and kind to
the lab's container engine.
"""

import contextlib
import os
import shlex
import shutil
import signal
import subprocess
import tempfile
import threading
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from subprocess import DEVNULL, PIPE
from typing import IO, Any, TypedDict, Unpack

from lab.adapters.engine_address import address
from lab.core.errors import Command, LabError, Unavailable

OUTPUT_BYTES_MAX = 16 * 1024 * 1024
"""The largest expected output, that of `docker inspect`, is below 1 MB. The limit keeps runaway
output from filling the memory."""
LOG_TAIL_BYTES = 2_000
"""An error message shows this much output, which is about one screen."""
KILL_GRACE_S = 5.0
"""SIGKILL follows SIGTERM after this time. Maven and Docker clients exit within a second."""

_running_children: set[subprocess.Popen[bytes]] = set()
"""`run` and `pipe` list their programs here while they wait, so that `terminate_all` finds them."""
_children_lock = threading.Lock()


@dataclass(frozen=True, slots=True)
class ExitResult:
    """Holds the exit code of a program, and its standard output and error.

    If the output went to a log file, `out` is empty, and after a failure `err` has the log's end.
    """

    code: int
    out: str
    err: str


class RunOptions(TypedDict, total=False):
    """Describes the input, the output and the environment of a program.

    Args:
        log: a file to append both output streams to, instead of returning them.
        env: variables that override the inherited ones.
        cwd: the working directory.
        stdin: a file for standard input, which is empty by default.
    """

    log: Path | None
    env: Mapping[str, str] | None
    cwd: Path | None
    stdin: Path | None


def run(argv: Sequence[str], *, timeout_s: float, **options: Unpack[RunOptions]) -> str:
    """Run a program, and return its standard output.

    Raises:
        LabError: the exit code is not 0. The message has the end of the output.
        Unavailable: the program is not installed, or was killed with its children at `timeout_s`.
    """
    result = run_unchecked(argv, timeout_s=timeout_s, **options)
    if result.code == 0:
        return result.out

    command = shlex.join(argv)
    output = result.err.strip() or result.out.strip()
    log = options.get("log")
    advice = f"read {log}" if log else "run it by hand: " + Command(command)
    raise LabError(f"run {command}", f"exit {result.code}: {output[-LOG_TAIL_BYTES:]}", advice)


def run_unchecked(
    argv: Sequence[str], *, timeout_s: float, **options: Unpack[RunOptions]
) -> ExitResult:
    """Run a program like `run`, but return any exit code instead of raising an error."""
    log = options.get("log")
    stdin_path = options.get("stdin") or Path(os.devnull)

    with _output_files(log) as (out, err), stdin_path.open("rb") as stdin:
        child = _start_tracked(
            argv, options.get("env"), stdin=stdin, stdout=out, stderr=err, cwd=options.get("cwd")
        )
        try:
            code = child.wait(timeout_s)
        except subprocess.TimeoutExpired as error:
            terminate(child)  # The message is to include what the program writes as it ends.
            cause = f"timed out after {timeout_s:.0f} s: {_last_errors(log, err)}"
            raise Unavailable(f"run {shlex.join(argv)}", cause) from error
        finally:
            terminate(child)

        if log:
            return ExitResult(code, out="", err=read_log_tail(log) if code else "")
        return ExitResult(code, out=_read_output(out), err=_read_output(err))


def pipe(
    left: Sequence[str], right: Sequence[str], *, timeout_s: float, log: Path | None = None
) -> None:
    """Run `left | right`.

    Args:
        left: the program that writes.
        right: the program that reads.
        timeout_s: how long to wait for each program to exit.
        log: a file for the output of `right`, and the errors of both programs.

    Raises:
        LabError: one of the exit codes is not 0.
        Unavailable: a program is not installed, or did not end in time.
    """
    tried = f"run {shlex.join(left)} | {shlex.join(right)}"
    with _output_files(log) as (out, err):
        writer = _start_tracked(left, stdin=DEVNULL, stdout=PIPE, stderr=err)
        reader = _start_tracked(right, stdin=writer.stdout, stdout=out, stderr=err)
        # Without this copy of the pipe, the writer notices when the reader has exited.
        assert writer.stdout is not None
        writer.stdout.close()

        try:
            reader_code = reader.wait(timeout_s)
            writer_code = writer.wait(timeout_s)
        except subprocess.TimeoutExpired as error:
            raise Unavailable(tried, f"timed out after {timeout_s:.0f} s") from error
        finally:
            terminate(writer)
            terminate(reader)

        if writer_code or reader_code:
            cause = f"exits {writer_code} and {reader_code}: {_last_errors(log, err)}"
            raise LabError(tried, cause)


def spawn(argv: Sequence[str], *, log: Path) -> int:
    """Start a program that keeps running after the lab exits, and return its pid."""
    with _output_files(log) as (out, err):
        child = _start(argv, stdin=DEVNULL, stdout=out, stderr=err)

    # Waiting prevents a zombie.
    threading.Thread(target=child.wait, daemon=True, name=f"reap-{child.pid}").start()
    return child.pid


def which(program: str) -> Path | None:
    """Return the path of a program, or None. The sbin folders count even if PATH lacks them."""
    search_path = os.environ.get("PATH", os.defpath) + ":/usr/local/sbin:/usr/sbin:/sbin"
    path = shutil.which(program, path=search_path)
    return Path(path) if path else None


def terminate(child: subprocess.Popen[bytes], grace_s: float = KILL_GRACE_S) -> None:
    """Send SIGTERM to a program's process group, and SIGKILL after `grace_s`, unless it is gone."""
    with _children_lock:
        _running_children.discard(child)
    if child.poll() is not None:
        return

    for signal_number in (signal.SIGTERM, signal.SIGKILL):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(child.pid, signal_number)
        with contextlib.suppress(subprocess.TimeoutExpired):
            child.wait(grace_s)
            return


def terminate_all() -> None:
    """End every program that `run` or `pipe` waits for in any thread, as after an interrupt."""
    with _children_lock:
        children = list(_running_children)
    for child in children:
        terminate(child)


def read_log_tail(log: Path) -> str:
    """Return the end of a log file, for an error message."""
    with log.open("rb") as file:
        file.seek(max(0, log.stat().st_size - LOG_TAIL_BYTES))
        return file.read().decode(errors="replace").strip()


def _start(
    argv: Sequence[str], env: Mapping[str, str] | None = None, **options: Any
) -> subprocess.Popen[bytes]:
    # Without a default platform, docker uses the engine's own.
    engine_variables = {**address().variables, "DOCKER_DEFAULT_PLATFORM": ""}
    environment = {**os.environ, **engine_variables, **(env or {})}

    try:
        return subprocess.Popen(argv, env=environment, start_new_session=True, **options)
    except OSError as error:
        raise Unavailable(f"run {shlex.join(argv)}", str(error)) from error


def _start_tracked(
    argv: Sequence[str], env: Mapping[str, str] | None = None, **options: Any
) -> subprocess.Popen[bytes]:
    child = _start(argv, env, **options)
    with _children_lock:
        _running_children.add(child)
    return child


@contextlib.contextmanager
def _output_files(log: Path | None) -> Iterator[tuple[IO[bytes], IO[bytes]]]:
    """Open the files for standard output and error: the log for both, or two temporary files."""
    if log:
        log.parent.mkdir(parents=True, exist_ok=True)
        with log.open("ab") as file:
            yield file, file
    else:
        with tempfile.TemporaryFile() as out, tempfile.TemporaryFile() as err:
            yield out, err


def _read_output(file: IO[bytes]) -> str:
    file.seek(0)
    return file.read(OUTPUT_BYTES_MAX).decode(errors="replace")


def _last_errors(log: Path | None, err: IO[bytes]) -> str:
    if log:
        return read_log_tail(log)
    return _read_output(err)[-LOG_TAIL_BYTES:]
