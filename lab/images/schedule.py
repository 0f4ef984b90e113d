"""Makes the missing parts (see `lab.images.parts`) in parallel, each after its dependencies.

Whenever a worker is free, it takes the ready part with the longest *critical path*: the expected
time from the part's start to the end of the last part that depends on it. So a long compilation
starts early, and does not hold up the end. The first failure stops all builds.
"""

import contextlib
import fcntl
import json
import os
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from dataclasses import dataclass
from graphlib import TopologicalSorter
from pathlib import Path
from threading import Event

from lab.adapters import packages, shell
from lab.core.clock import Clock
from lab.core.errors import Aborted, Command, Refused
from lab.core.files import write_atomically
from lab.core.paths import cache
from lab.core.progress import Progress
from lab.images import target
from lab.images.parts import BuildContext, BuildResult, Part, cached_result, read_json, write_stamp

BUILD_WORKERS = 2
"""Two workers let compiling and downloading overlap. More would only need more memory."""

BuildResults = dict[str, BuildResult]
"""The result of each finished part, by the part's name."""


@dataclass(frozen=True, slots=True)
class _CacheState:
    """Holds the results of the parts that are up to date, and the other parts in build order."""

    results: BuildResults
    missing: list[Part]


@dataclass(frozen=True, slots=True)
class _FinishedPart:
    """Holds a part's result and its build time, which is None if the part was up to date."""

    result: BuildResult
    took_s: float | None


def build_parts(
    parts: Sequence[Part],
    progress: Progress,
    clock: Clock,
    cleanup: Callable[[], None] = lambda: None,
) -> BuildResults:
    """Make the parts that are missing or outdated, and return the results of all.

    Args:
        parts: all wanted parts and their dependencies, in any order.
        progress: shows one step per part, two at a time, from two threads.
        clock: measures the build times.
        cleanup: removes what a killed build has left. It runs first, while the cache is locked.

    Raises:
        Refused: a tool is missing and the lab cannot install it, or another process is building.
        LabError: from the first part that failed. Finished parts are kept.
    """
    cached = _read_cache(parts)
    if not cached.missing:
        return cached.results

    _prepare_host(cached.missing, progress)

    if len(cached.missing) == 1:
        title = f"Making {cached.missing[0].name}"
    else:
        title = f"Making {len(cached.missing)} images and programs"

    with _cache_lock():
        cleanup()
        with progress.step(title):
            return _build_in_parallel(cached, _critical_paths_s(parts), progress, clock)


def missing_parts(parts: Sequence[Part]) -> list[str]:
    """Return the names of the parts that are missing or outdated, or depend on such a part."""
    return [part.name for part in _read_cache(parts).missing]


def in_dependency_order(parts: Sequence[Part]) -> list[Part]:
    """Return the parts in an order in which each follows those that it needs."""
    parts_by_name = {part.name: part for part in parts}
    sorter = TopologicalSorter({part.name: part.needs for part in parts})
    return [parts_by_name[name] for name in sorter.static_order()]


def timings_path() -> Path:
    """Return the file that records how long each part took."""
    return cache() / "logs" / "timings.json"


def _read_cache(parts: Sequence[Part]) -> _CacheState:
    results: BuildResults = {}
    missing = []
    for part in in_dependency_order(parts):
        # A cache key can be computed only from the results of all dependencies.
        result = cached_result(part, results) if _is_ready(part, results) else None
        if result is None:
            missing.append(part)
        else:
            results[part.name] = result
    return _CacheState(results, missing)


def _is_ready(part: Part, results: BuildResults) -> bool:
    return all(dependency in results for dependency in part.needs)


def _prepare_host(parts: Sequence[Part], progress: Progress) -> None:
    """Check that this user can build the parts on this machine, and install their tools."""
    tools = sorted({tool for part in parts for tool in part.tools})
    builds_debian = "debootstrap" in tools
    builds_kubernetes = any(part.name == "go-kubernetes" for part in parts)

    if builds_debian or builds_kubernetes:
        target.require_same_platform()
    if builds_debian and os.geteuid() != 0:
        raise target.CannotBuildHere(
            "build the images",
            "debootstrap, which makes their base, needs root",
            "run the lab as root, or pull them from a mirror: "
            + Command("lab images pull --registry HOST:PORT"),
        )

    packages.install_missing(tools, progress)


@contextlib.contextmanager
def _cache_lock() -> Iterator[None]:
    """Hold the cache's lock while the block runs. The kernel releases it if the process dies."""
    path = cache() / "images.lock"
    path.parent.mkdir(parents=True, exist_ok=True)
    with path.open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError as error:
            raise Refused(
                "make images",
                f"another process is making them (lock {path})",
                "wait until it ends, then run the same command again",
            ) from error
        yield


def _critical_paths_s(parts: Sequence[Part]) -> dict[str, float]:
    """Return the length of each part's critical path, by the part's name."""
    paths_s: dict[str, float] = {}
    for part in reversed(in_dependency_order(parts)):
        dependents_s = [paths_s[later.name] for later in parts if part.name in later.needs]
        paths_s[part.name] = part.expect_s + max(dependents_s, default=0.0)
    return paths_s


def _build_in_parallel(
    cached: _CacheState, critical_paths_s: dict[str, float], progress: Progress, clock: Clock
) -> BuildResults:
    results = dict(cached.results)
    waiting = list(cached.missing)
    running: dict[Future[_FinishedPart], Part] = {}
    halted = Event()

    with ThreadPoolExecutor(BUILD_WORKERS) as pool:
        try:
            while waiting or running:
                ready = [part for part in waiting if _is_ready(part, results)]
                ready.sort(key=lambda part: -critical_paths_s[part.name])
                free_workers = BUILD_WORKERS - len(running)
                for part in ready[:free_workers]:
                    waiting.remove(part)
                    future = pool.submit(_build_part, part, dict(results), progress, clock, halted)
                    running[future] = part

                done, _ = wait(running, return_when=FIRST_COMPLETED)
                for future in done:
                    part = running.pop(future)
                    finished = future.result()
                    results[part.name] = finished.result
                    if finished.took_s is not None:
                        _record_build_time(part.name, finished.took_s, clock)
        except BaseException:
            # The pool waits for its workers, so end the commands that they are running.
            halted.set()
            shell.terminate_all()
            raise
    return results


def _build_part(
    part: Part, results: BuildResults, progress: Progress, clock: Clock, halted: Event
) -> _FinishedPart:
    # A rebuilt dependency may have given the same result, so that this part is still up to date.
    result = cached_result(part, results)
    if result is not None:
        return _FinishedPart(result, took_s=None)

    if halted.is_set():
        raise Aborted(f"make {part.name}", "stopped before it started")

    log = cache() / "logs" / f"{part.name}.log"
    log.parent.mkdir(parents=True, exist_ok=True)
    log.unlink(missing_ok=True)

    start_s = clock.now_s()
    with progress.step(part.name) as step:
        step.set_detail(f"log {log}")
        result = part.make(BuildContext(step, log, results))
        write_stamp(part, results, result)
    return _FinishedPart(result, took_s=clock.now_s() - start_s)


def _record_build_time(name: str, took_s: float, clock: Clock) -> None:
    ended_utc = clock.utc().isoformat(timespec="seconds")
    timings = read_json(timings_path())
    timings[name] = {"took_s": round(took_s, 1), "ended_utc": ended_utc}
    write_atomically(timings_path(), json.dumps(timings, indent=1))
