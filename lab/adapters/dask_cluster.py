"""Runs jobs on the user's own Dask cluster, and returns each result as soon as it is ready.

`lab sweep --world sim --scheduler` spreads its simulated runs this way. Dask is an optional
package, so it is imported on first use and passed around as `dask`. The lab starts no Dask cluster,
and when its connection closes, the scheduler drops all jobs.
"""

import socket
from collections.abc import Callable, Hashable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from importlib import import_module
from typing import Any, TypeVar
from urllib.parse import urlsplit

from lab.core.errors import Aborted, LabError, Refused, Unavailable
from lab.core.paths import package_install_command

JobKey = TypeVar("JobKey", bound=Hashable)
JobResult = TypeVar("JobResult")

CONNECT_TIMEOUT_S = 10.0
"""A scheduler answers in milliseconds, so a longer wait would only delay the error."""
WORKER_TIMEOUT_S = 60.0
"""Workers connect a few seconds after the scheduler starts. With a slower batch system, start the
workers first."""


def run_jobs_on_dask(
    jobs: Mapping[JobKey, Callable[[], JobResult]], scheduler: str, allowed_s: float
) -> Iterator[tuple[JobKey, JobResult]]:
    """Yield the key and the result of each job as the job ends.

    Leaving the loop early cancels the jobs that have not started. If a worker is lost, another one
    repeats its job, up to three times (`distributed.scheduler.allowed-failures`).

    Args:
        jobs: functions that can be pickled, like their results. Their code must be installed on
            the scheduler and the workers.
        scheduler: the scheduler's address, such as tcp://10.0.0.5:8786.
        allowed_s: the time limit for all jobs together.

    Raises:
        Refused: Dask is not installed, or the address is invalid.
        Unavailable: no scheduler or no worker answers.
        Aborted: the time is up, a job failed, or the scheduler was lost.
        LabError: a job raised this error.
    """
    dask = _import_dask(scheduler)
    with _connect(dask, scheduler) as client:
        futures = {key: client.submit(job, pure=False) for key, job in jobs.items()}
        job_keys = {future.key: key for key, future in futures.items()}
        ended = dask.as_completed(list(futures.values()), loop=client.loop, timeout=allowed_s)
        futures.clear()  # Workers keep a result for as long as its future is referenced.

        finished = 0
        try:
            for future in ended:
                yield job_keys[future.key], _job_result(future, scheduler)
                finished += 1
        except TimeoutError as error:
            cause = f"{finished} of {len(job_keys)} finished within {allowed_s:.0f} s"
            advice = "add workers, or run fewer jobs"
            raise Aborted(f"finish the jobs at {scheduler}", cause, advice) from error


def _describe_attempt(scheduler: str) -> str:
    return f"send jobs to the Dask scheduler {scheduler}"


def _import_dask(scheduler: str) -> Any:
    try:
        return import_module("distributed")
    except ImportError as error:
        cause = "the package distributed is not installed"
        advice = package_install_command("--extra distributed", "distributed")
        raise Refused(_describe_attempt(scheduler), cause, advice) from error


@contextmanager
def _connect(dask: Any, scheduler: str) -> Iterator[Any]:
    """Yield a client of the scheduler, once the scheduler has a worker."""
    tried = _describe_attempt(scheduler)
    try:
        _require_scheduler(dask, scheduler)
        client = dask.Client(
            scheduler, timeout=CONNECT_TIMEOUT_S, set_as_default=False, name="cascade-lab"
        )
    except ValueError as error:
        advice = "copy the address that `dask scheduler` prints, such as tcp://10.0.0.5:8786"
        raise Refused(tried, str(error), advice) from error
    except OSError as error:  # This includes TimeoutError.
        raise Unavailable(tried, str(error), "dask scheduler") from error

    with client:
        try:
            client.wait_for_workers(1, timeout=WORKER_TIMEOUT_S)
        except TimeoutError as error:
            cause = f"no worker connected within {WORKER_TIMEOUT_S:.0f} s"
            raise Unavailable(tried, cause, f"dask worker {scheduler} --nthreads 1") from error
        yield client


def _require_scheduler(dask: Any, scheduler: str) -> None:
    """Check the address, and wait for the handshake that a scheduler sends first.

    Dask's client retries a closed port for a long time, and then fails with an unclear error. It
    waits forever if another program, such as the scheduler's dashboard, listens on the port.
    """
    address = urlsplit(scheduler)
    if address.scheme not in {"tcp", "tls"} or not address.hostname or not address.port:
        raise ValueError("it is not tcp://HOST:PORT or tls://HOST:PORT")

    uses_tls = address.scheme == "tls"
    tls_context = dask.Security().get_connection_args("client")["ssl_context"]
    if uses_tls and tls_context is None:
        cause = "Dask's configuration has no certificates"
        advice = "set distributed.comm.tls.ca-file and client.cert there"
        raise Refused(_describe_attempt(scheduler), cause, advice)

    with ExitStack() as sockets:
        connection = socket.create_connection((address.hostname, address.port), CONNECT_TIMEOUT_S)
        sockets.enter_context(connection)
        if uses_tls:
            connection = sockets.enter_context(tls_context.wrap_socket(connection))
        try:
            greeting = connection.recv(1)
        except TimeoutError:
            greeting = b""

    if not greeting:
        raise ConnectionError(
            "the program at this port does not answer like a scheduler; "
            "the scheduler's dashboard has another port"
        )


def _job_result(future: Any, scheduler: str) -> Any:
    """Return the result of a job that has ended, or raise its error."""
    if future.status == "finished":
        return future.result()

    error = future.exception() if future.status == "error" else None
    if isinstance(error, LabError):
        raise error

    if error:
        cause = f"{type(error).__name__}: {error}"
    else:
        cause = f"it is {future.status}: the scheduler was lost"
    raise Aborted(f"run a job at {scheduler}", cause, "read the workers' output") from error
