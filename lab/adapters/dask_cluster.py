"""Runs jobs on the user's own Dask cluster and returns each result as soon as it is ready.

The lab starts no Dask cluster. When the connection closes, the scheduler drops all jobs.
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
"""A scheduler answers in milliseconds, so a longer wait would only delay the error when its machine is down."""
WORKER_TIMEOUT_S = 60.0
"""Workers connect a few seconds after the scheduler starts. With a slower batch system, start the workers first."""


def run_jobs_on_dask(
    jobs: Mapping[JobKey, Callable[[], JobResult]], scheduler: str, allowed_s: float
) -> Iterator[tuple[JobKey, JobResult]]:
    """Yield the key and result of each job as it ends. Leaving the loop early cancels the jobs that have not started.

    If a worker is lost, another one repeats its job, up to three times (`distributed.scheduler.allowed-failures`).

    Args:
        jobs: functions that can be pickled, like their results. Their code must be installed on the scheduler and the workers.
        scheduler: the scheduler's address, such as tcp://10.0.0.5:8786.
        allowed_s: time limit for all jobs together.

    Raises:
        Refused: Dask is not installed, or the address is invalid.
        Unavailable: no scheduler or no worker answers.
        Aborted: the time is up, a job failed, or the scheduler was lost.
        LabError: a job raised this error.
    """
    dask = _import_dask(scheduler)
    with _connect_to_scheduler(dask, scheduler) as client:
        sent = [(key, client.submit(job, pure=False)) for key, job in jobs.items()]
        keys, done = {future.key: key for key, future in sent}, 0
        ended = dask.as_completed([future for _, future in sent], loop=client.loop, timeout=allowed_s)
        sent.clear()  # This lets the workers free the results.
        try:
            for future in ended:
                yield keys[future.key], _job_result(future, scheduler)
                done += 1
        except TimeoutError as error:
            cause = f"{done} of {len(keys)} finished within {allowed_s:.0f} s"
            raise Aborted(f"finish the jobs at {scheduler}", cause, "add workers, or run fewer jobs") from error


def _import_dask(scheduler: str) -> Any:
    try:
        return import_module("distributed")
    except ImportError as error:
        cause = "the package distributed is not installed"
        raise Refused(
            f"send jobs to the Dask scheduler {scheduler}", cause, package_install_command("--extra distributed", "distributed")
        ) from error


@contextmanager
def _connect_to_scheduler(dask: Any, scheduler: str) -> Iterator[Any]:
    tried = f"send jobs to the Dask scheduler {scheduler}"
    try:
        _check_scheduler(dask, scheduler)
        client = dask.Client(scheduler, timeout=CONNECT_TIMEOUT_S, set_as_default=False, name="cascade-lab")
    except ValueError as error:
        raise Refused(tried, str(error), "copy the address that `dask scheduler` prints, such as tcp://10.0.0.5:8786") from error
    except OSError as error:  # This includes TimeoutError.
        raise Unavailable(tried, str(error), "dask scheduler") from error
    with client:
        try:
            client.wait_for_workers(1, timeout=WORKER_TIMEOUT_S)
        except TimeoutError as error:
            raise Unavailable(
                tried, f"no worker connected within {WORKER_TIMEOUT_S:.0f} s", f"dask worker {scheduler} --nthreads 1"
            ) from error
        yield client


def _check_scheduler(dask: Any, scheduler: str) -> None:
    """Wait for the handshake that a scheduler sends first.

    Dask's client retries a closed port for a long time and then fails with an unclear error. It waits forever if another program, such
    as the scheduler's dashboard, listens on the port.
    """
    address = urlsplit(scheduler)
    if address.scheme not in {"tcp", "tls"} or not address.hostname or not address.port:
        raise ValueError("it is not tcp://HOST:PORT or tls://HOST:PORT")
    context = dask.Security().get_connection_args("client")["ssl_context"]
    if address.scheme == "tls" and context is None:
        cause = "Dask's configuration has no certificates"
        raise Refused(f"send jobs to the Dask scheduler {scheduler}", cause, "set distributed.comm.tls.ca-file and client.cert there")
    with ExitStack() as opened:
        connection = opened.enter_context(socket.create_connection((address.hostname, address.port), timeout=CONNECT_TIMEOUT_S))
        if address.scheme == "tls":
            connection = opened.enter_context(context.wrap_socket(connection))
        try:
            greeting = connection.recv(1)
        except TimeoutError:
            greeting = b""
    if not greeting:
        raise ConnectionError("the program at this port does not answer like a scheduler; the scheduler's dashboard has another port")


def _job_result(ended: Any, scheduler: str) -> Any:
    if ended.status == "finished":
        return ended.result()
    error = ended.exception() if ended.status == "error" else None
    if isinstance(error, LabError):
        raise error
    cause = f"{type(error).__name__}: {error}" if error else f"it is {ended.status}: the scheduler was lost"
    raise Aborted(f"run a job at {scheduler}", cause, "read the workers' output") from error
