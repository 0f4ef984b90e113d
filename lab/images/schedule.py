"""Builds parts two at a time, starting with the longest path."""

import contextlib
import fcntl
import json
import os
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from graphlib import TopologicalSorter
from threading import Event
from typing import Any

from lab.adapters import packages, shell
from lab.core.clock import Clock
from lab.core.errors import Aborted, Refused
from lab.core.files import write_atomically
from lab.core.paths import cache
from lab.core.progress import Progress
from lab.images import target
from lab.images.parts import BuildContext, Part, cached_result, read_json, write_stamp

BUILD_WORKERS = 2
"""Two workers let compiling and downloading overlap; more would only need more memory."""

BuildResults = dict[str, dict[str, Any]]
TimedBuildResult = tuple[dict[str, Any], float | None]
"""An Outcome holds a part's result and its build time in seconds, which is None if the part was up to date."""


def build_parts(parts: Sequence[Part], progress: Progress, clock: Clock, cleanup: Callable[[], None] = lambda: None) -> BuildResults:
    """Build all missing parts.

    Args:
        parts: all wanted parts, in any order.
        progress: shows one step per part, two at a time, from two threads.
        clock: for the recorded build times.
        cleanup: called before the first build, while the cache is locked, to remove what a killed build left.

    Raises:
        Refused: a tool is missing and the lab cannot install it.
        LabError: from the first part that failed; finished parts are kept.
    """
    made: BuildResults = {}
    left = _skip_present(parts, made)
    if not left:
        return made
    if any(part.name == "go-kubernetes" or "debootstrap" in part.tools for part in left):
        target.require_same_platform()
    tools = sorted({tool for part in left for tool in part.tools})
    if "debootstrap" in tools and os.geteuid() != 0:
        raise target.CannotBuildHere(
            "build the images",
            "debootstrap, which makes their base, needs root",
            "run the lab as root, or pull them from a mirror: lab images pull --registry HOST:PORT",
        )
    packages.install_missing(tools, progress)
    with _cache_lock():
        cleanup()
        with progress.step(f"Making {left[0].name if len(left) == 1 else f'{len(left)} images and programs'}"):
            return _build_in_parallel(parts, left, made, progress, clock)


def _build_in_parallel(parts: Sequence[Part], left: list[Part], made: BuildResults, progress: Progress, clock: Clock) -> BuildResults:
    critical_paths = critical_path_s(parts)
    halted = Event()
    running: dict[Future[TimedBuildResult], Part] = {}
    with ThreadPoolExecutor(BUILD_WORKERS) as pool:
        try:
            while left or running:
                ready = [part for part in left if set(part.needs) <= made.keys()]
                for part in sorted(ready, key=lambda part: -critical_paths[part.name])[: BUILD_WORKERS - len(running)]:
                    left.remove(part)
                    running[pool.submit(_build_part, part, dict(made), progress, clock, halted)] = part
                done, _ = wait(running, return_when=FIRST_COMPLETED)
                for future in done:
                    name = running.pop(future).name
                    made[name], took_s = future.result()
                    if took_s is not None:
                        _record_build_time(name, took_s, clock.utc().isoformat(timespec="seconds"))
        except BaseException:
            halted.set()
            shell.terminate_all()
            raise
    return made


def missing_parts(parts: Sequence[Part]) -> list[str]:
    """Return the names of the parts that are missing or outdated."""
    return [part.name for part in _skip_present(parts, {})]


def critical_path_s(parts: Sequence[Part]) -> dict[str, float]:
    """Return the seconds from the start of each part to the end of the last part that depends on it."""
    critical_paths: dict[str, float] = {}
    for part in reversed(in_dependency_order(parts)):
        critical_paths[part.name] = part.expect_s + max(
            (critical_paths[other.name] for other in parts if part.name in other.needs), default=0.0
        )
    return critical_paths


def in_dependency_order(parts: Sequence[Part]) -> list[Part]:
    """Return the parts in an order in which each follows those it needs."""
    by_name = {part.name: part for part in parts}
    return [by_name[name] for name in TopologicalSorter({part.name: part.needs for part in parts}).static_order()]


@contextlib.contextmanager
def _cache_lock() -> Iterator[None]:
    """Hold the cache's lock. The kernel releases it if the process dies."""
    path = cache() / "images.lock"
    path.parent.mkdir(parents=True, exist_ok=True)
    with path.open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError as stored:
            raise Refused(
                "make images", f"another process is making them (lock {path})", "wait until it ends, then run the same command again"
            ) from stored
        yield


def _skip_present(parts: Sequence[Part], made: BuildResults) -> list[Part]:
    left = []
    for part in in_dependency_order(parts):
        before = cached_result(part, made) if set(part.needs) <= made.keys() else None
        if before is None:
            left.append(part)
        else:
            made[part.name] = before
    return left


def _build_part(part: Part, made: BuildResults, progress: Progress, clock: Clock, halted: Event) -> TimedBuildResult:
    before = cached_result(part, made)  # A rebuilt dependency may give the same result.
    if before is not None:
        return before, None
    if halted.is_set():
        raise Aborted(f"make {part.name}", "stopped before it started")
    log = cache() / "logs" / f"{part.name}.log"
    log.parent.mkdir(parents=True, exist_ok=True)
    log.unlink(missing_ok=True)
    start = clock.now_s()
    with progress.step(part.name) as step:
        step.set_detail(f"log {log}")
        result = part.make(BuildContext(step, log, made))
        write_stamp(part, made, result)
    return result, clock.now_s() - start


def _record_build_time(name: str, took_s: float, ended_utc: str) -> None:
    path = cache() / "logs" / "timings.json"
    times = read_json(path)
    times[name] = {"took_s": round(took_s, 1), "ended_utc": ended_utc}
    write_atomically(path, json.dumps(times, indent=1))
