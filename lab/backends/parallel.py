"""Runs independent jobs on all cores, with progress and a time limit."""

import multiprocessing
from collections.abc import Callable, Hashable, Iterator, Mapping
from concurrent.futures import ProcessPoolExecutor, as_completed
from typing import TypeVar

from lab.adapters.capabilities import usable_cores
from lab.core.errors import Aborted
from lab.core.progress import Progress

Key = TypeVar("Key", bound=Hashable)
Result = TypeVar("Result")
Jobs = Mapping[Key, Callable[[], Result]]


def run_on_all_cores(jobs: Jobs[Key, Result], progress: Progress, title: str, allowed_s: float, next_step: str) -> dict[Key, Result]:
    """Run the jobs and return their results in the order of `jobs`.

    Args:
        jobs: the functions to call; they and their results are pickled.
        progress: shows the number of finished jobs.
        title: the title of the progress step.
        allowed_s: time limit for all jobs together.
        next_step: what the error suggests if the time is not enough.

    Raises:
        Aborted: the time is up; running jobs finish first.
    """
    results: dict[Key, Result] = {}
    with progress.step(title, allowed_s) as step:
        for key, result in results_as_completed(jobs, allowed_s, next_step):
            results[key] = result
            step.set_detail(f"{len(results)} of {len(jobs)}")
    return {key: results[key] for key in jobs}


def results_as_completed(jobs: Jobs[Key, Result], allowed_s: float, next_step: str) -> Iterator[tuple[Key, Result]]:
    """Yield the key and result of each job as it ends. Leaving the loop early starts no more jobs.

    Raises:
        Aborted: the time is up.
    """
    done = 0
    with ProcessPoolExecutor(min(len(jobs), usable_cores()), multiprocessing.get_context("spawn")) as pool:
        running = {pool.submit(job): key for key, job in jobs.items()}
        try:
            for future in as_completed(running, timeout=allowed_s):
                yield running[future], future.result()
                done += 1
        except TimeoutError as error:
            raise Aborted("finish the computation", f"{done} of {len(jobs)} jobs finished within {allowed_s:.0f} s", next_step) from error
        finally:
            pool.shutdown(cancel_futures=True)  # wait, because a pool that ends together with Python may write to a closed pipe
