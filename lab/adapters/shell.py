"""Runs programs with a timeout and an optional log file, and raises errors that name the command.

Every program gets its own session, so that a time-out or an interrupt also ends its children.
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
from typing import IO, Any, TypedDict, Unpack

from lab.adapters.engine_address import address
from lab.core.errors import LabError, Unavailable

OUTPUT_BYTES_MAX = 16 * 1024 * 1024
"""The largest expected output, that of `docker inspect`, is below 1 MB. The limit keeps runaway output from filling the memory."""

LOG_TAIL_BYTES = 2_000
"""An error message shows this much output, which is about one screen."""

KILL_GRACE_S = 5.0
"""SIGKILL follows SIGTERM after this time. Maven and Docker clients exit within a second."""

_running_children: set[subprocess.Popen[bytes]] = set()
_children_lock = threading.Lock()


@dataclass(frozen=True, slots=True)
class ExitResult:
    """Holds the exit code of a finished program, and its output unless that went to a log file."""

    code: int
    out: str
    err: str


class RunOptions(TypedDict, total=False):
    """Describes the input, output and environment of a program.

    Args:
        log: a file to append both output streams to, instead of returning them.
        env: variables that override the inherited ones.
        cwd: working directory.
        stdin: a file for its standard input; empty by default.
    """

    log: Path | None
    env: Mapping[str, str] | None
    cwd: Path | None
    stdin: Path | None


def run(argv: Sequence[str], *, timeout_s: float, **options: Unpack[RunOptions]) -> str:
    """Run a program without a shell and return its standard output. After `timeout_s`, the program and its children are killed.

    Raises:
        LabError: the exit code is not 0; the message has the end of the output.
        Unavailable: the program is not installed, or did not end in time.
    """
    result = run_unchecked(argv, timeout_s=timeout_s, **options)
    if result.code != 0:
        shown = (result.err.strip() or result.out.strip())[-LOG_TAIL_BYTES:]
        hint = f"read {log}" if (log := options.get("log")) else f"run it by hand: {shlex.join(argv)}"
        raise LabError(f"run {shlex.join(argv)}", f"exit {result.code}: {shown}", hint)
    return result.out


def run_unchecked(argv: Sequence[str], *, timeout_s: float, **options: Unpack[RunOptions]) -> ExitResult:
    """Run a program like `run`, but return a non-zero exit code instead of raising an error."""
    log = options.get("log")
    with _output_files(log) as (out, err), (options.get("stdin") or Path(os.devnull)).open("rb") as stdin:
        child = _start_tracked(argv, options.get("env"), stdin=stdin, stdout=out, stderr=err, cwd=options.get("cwd"))
        try:
            code = child.wait(timeout_s)
        except subprocess.TimeoutExpired as error:
            terminate(child)
            seen = read_log_tail(log) if log else _read_output(err)[-LOG_TAIL_BYTES:]
            raise Unavailable(f"run {shlex.join(argv)}", f"timed out after {timeout_s:.0f} s: {seen}") from error
        finally:
            terminate(child)
        if log:
            return ExitResult(code, "", read_log_tail(log) if code else "")
        return ExitResult(code, _read_output(out), _read_output(err))


def pipe(left: Sequence[str], right: Sequence[str], *, timeout_s: float, log: Path | None = None) -> None:
    """Pipe one program's output into another.

    Args:
        left: the program that writes.
        right: the program that reads.
        timeout_s: time limit for both.
        log: file for the output of `right` and the errors of `left`.
    """
    tried = f"run {shlex.join(left)} | {shlex.join(right)}"
    with _output_files(log) as (out, err):
        first = _start_tracked(left, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=err)
        second = _start_tracked(right, stdin=first.stdout, stdout=out, stderr=err)
        assert first.stdout is not None
        first.stdout.close()
        try:
            codes = (second.wait(timeout_s), first.wait(timeout_s))
        except subprocess.TimeoutExpired as error:
            raise Unavailable(tried, f"timed out after {timeout_s:.0f} s") from error
        finally:
            terminate(first)
            terminate(second)
        if any(codes):
            raise LabError(tried, f"exits {codes[1]} and {codes[0]}: {read_log_tail(log) if log else _read_output(err)[-LOG_TAIL_BYTES:]}")


def spawn(argv: Sequence[str], *, log: Path) -> int:
    """Start a program in the background, in its own session, and return its pid. It keeps running after the lab exits."""
    with _output_files(log) as (out, err):
        child = _start_in_new_session(argv, env=_child_environment(None), stdin=subprocess.DEVNULL, stdout=out, stderr=err)
    threading.Thread(target=child.wait, daemon=True, name=f"reap-{child.pid}").start()  # Waiting prevents a zombie.
    return child.pid


def which(program: str) -> Path | None:
    """Return the path of a program, or None. The search includes the sbin folders, which a user's PATH may lack."""
    path = os.environ.get("PATH", os.defpath) + ":/usr/local/sbin:/usr/sbin:/sbin"
    place = shutil.which(program, path=path)
    return Path(place) if place else None


def terminate_all() -> None:
    """Kill every program that `run` or `pipe` is waiting for in any thread. The main thread calls this on an interrupt."""
    with _children_lock:
        children = list(_running_children)
    for child in children:
        terminate(child)


def _child_environment(env: Mapping[str, str] | None) -> dict[str, str]:
    """Return a program's environment. It points docker and kind to the lab's Docker daemon and to that daemon's own platform."""
    chosen = {**address().variables, "DOCKER_DEFAULT_PLATFORM": ""}
    return {**os.environ, **chosen, **(env or {})}


def _start_in_new_session(argv: Sequence[str], **options: Any) -> subprocess.Popen[bytes]:
    try:
        return subprocess.Popen(argv, start_new_session=True, **options)
    except OSError as error:
        raise Unavailable(f"run {shlex.join(argv)}", str(error)) from error


def _start_tracked(argv: Sequence[str], env: Mapping[str, str] | None = None, **options: Any) -> subprocess.Popen[bytes]:
    child = _start_in_new_session(argv, env=_child_environment(env), **options)
    with _children_lock:
        _running_children.add(child)
    return child


def terminate(child: subprocess.Popen[bytes], grace_s: float = KILL_GRACE_S) -> None:
    """Send SIGTERM to a program's process group, and SIGKILL after `grace_s`. This function is idempotent."""
    with _children_lock:
        _running_children.discard(child)
    if child.poll() is not None:
        return
    for number in (signal.SIGTERM, signal.SIGKILL):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(child.pid, number)
        with contextlib.suppress(subprocess.TimeoutExpired):
            child.wait(grace_s)
            return


@contextlib.contextmanager
def _output_files(log: Path | None) -> Iterator[tuple[IO[bytes], IO[bytes]]]:
    if log:
        log.parent.mkdir(parents=True, exist_ok=True)
        with log.open("ab") as both:
            yield both, both
        return
    with tempfile.TemporaryFile() as out, tempfile.TemporaryFile() as err:
        yield out, err


def _read_output(sink: IO[bytes]) -> str:
    sink.seek(0)
    return sink.read(OUTPUT_BYTES_MAX).decode(errors="replace")


def read_log_tail(log: Path) -> str:
    """Return the end of a log file for an error message."""
    with log.open("rb") as file:
        file.seek(max(0, log.stat().st_size - LOG_TAIL_BYTES))
        return file.read().decode(errors="replace").strip()
