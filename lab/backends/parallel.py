"""Runs independent jobs, such as simulations, on all cores, with progress and a time limit.

A job is a function without arguments. It runs in another process, so the function and its result
must be picklable. The caller gives each job a key, and gets the results by those keys.
"""

import multiprocessing
import os
import threading
from collections.abc import Callable, Hashable, Iterator, Mapping
from concurrent.futures import ProcessPoolExecutor, as_completed
from typing import TypeVar

from lab.adapters.capabilities import usable_cores
from lab.core.errors import Aborted
from lab.core.progress import Progress

Key = TypeVar("Key", bound=Hashable)
Result = TypeVar("Result")
Jobs = Mapping[Key, Callable[[], Result]]


def run_on_all_cores(
    jobs: Jobs[Key, Result], progress: Progress, title: str, allowed_s: float, next_step: str
) -> dict[Key, Result]:
    """Run the jobs, and return their results in the order of `jobs`.

    Args:
        jobs: the functions to call.
        progress: shows the number of finished jobs.
        title: the title of that progress step.
        allowed_s: the time limit for all jobs together.
        next_step: what the error advises if the time is not enough.

    Raises:
        Aborted: the time is up. The jobs that are running finish first.
    """
    results: dict[Key, Result] = {}
    with progress.step(title, allowed_s) as step:
        for key, result in results_as_completed(jobs, allowed_s, next_step):
            results[key] = result
            step.set_detail(f"{len(results)} of {len(jobs)}")

    return {key: results[key] for key in jobs}


def results_as_completed(
    jobs: Jobs[Key, Result], allowed_s: float, next_step: str
) -> Iterator[tuple[Key, Result]]:
    """Yield the key and result of each job as it ends. Leaving the loop starts no more jobs.

    Raises:
        Aborted: the time is up.
    """
    workers = min(len(jobs), usable_cores())
    finished = 0

    context = multiprocessing.get_context("spawn")
    with ProcessPoolExecutor(workers, context, initializer=_exit_with_parent) as pool:
        keys_by_future = {pool.submit(job): key for key, job in jobs.items()}
        try:
            for future in as_completed(keys_by_future, timeout=allowed_s):
                yield keys_by_future[future], future.result()
                finished += 1
        except TimeoutError as error:
            cause = f"{finished} of {len(jobs)} jobs finished within {allowed_s:.0f} s"
            raise Aborted("finish the computation", cause, next_step) from error
        finally:
            # A pool that is not waited for ends with Python, and may write to a closed pipe.
            pool.shutdown(wait=True, cancel_futures=True)


def _exit_with_parent() -> None:
    """End this worker when the lab is killed. It would otherwise wait for jobs forever."""
    parent = multiprocessing.parent_process()
    assert parent is not None

    def wait_and_exit() -> None:
        parent.join()
        os._exit(1)

    threading.Thread(target=wait_and_exit, daemon=True).start()
