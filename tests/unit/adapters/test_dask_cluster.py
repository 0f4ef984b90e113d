"""Tests that Dask jobs return their results, survive a lost worker, and fail with the lab's own errors."""

import operator
import os
import signal
import socket
import sys
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from lab.adapters import dask_cluster
from lab.adapters.dask_cluster import run_jobs_on_dask
from lab.core.errors import Aborted, LabError, Refused, Unavailable
from lab.core.paths import cache
from tests.support.dask_local import local_cluster

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def scheduler() -> Iterator[str]:
    with local_cluster() as cluster:
        yield cluster.scheduler_address


def ends_its_worker_once(mark: Path) -> str:
    if not mark.exists():
        mark.touch()
        os.kill(os.getpid(), signal.SIGKILL)
    return "done"


def refuses() -> None:
    raise Refused("do it", "it is wrong", "do another")


def test_each_job_is_done_once_by_the_workers_and_comes_back_with_its_key(scheduler: str) -> None:
    pids = dict(run_jobs_on_dask(dict.fromkeys(range(20), os.getpid), scheduler, 60.0))
    assert sorted(pids) == list(range(20))
    assert os.getpid() not in pids.values()


def test_a_job_whose_worker_is_lost_is_done_by_another(scheduler: str, tmp_path: Path) -> None:
    jobs = {
        "killed": partial(ends_its_worker_once, tmp_path / "mark"),
        "other": partial(operator.add, "do", "ne"),
    }
    assert dict(run_jobs_on_dask(jobs, scheduler, 120.0)) == {"killed": "done", "other": "done"}
    assert (tmp_path / "mark").exists()


@pytest.mark.parametrize(
    ("job", "raised", "said"),
    [
        (refuses, Refused, "it is wrong"),
        (partial(operator.truediv, 1, 0), Aborted, "ZeroDivisionError: division by zero"),
    ],
)
def test_the_error_of_a_job_is_raised_in_the_caller(
    scheduler: str, job: Callable[[], Any], raised: type[LabError], said: str
) -> None:
    with pytest.raises(raised, match=said):
        list(run_jobs_on_dask({1: job}, scheduler, 60.0))


def test_unfinished_jobs_time_out(scheduler: str) -> None:
    with pytest.raises(Aborted, match="0 of 1 finished within 0 s"):
        list(run_jobs_on_dask({1: partial(operator.add, 1, 1)}, scheduler, 0.0))


@pytest.mark.parametrize(
    ("address", "raised", "said"),
    [
        *(
            (wrong, Refused, "that `dask scheduler` prints")
            for wrong in ("{}", "tcp://", "http://{}", "tcp://{}99999")
        ),
        ("tls://{}", Refused, "configuration has no certificates"),
        ("tcp://{}", Unavailable, "Connection refused"),
    ],
)
def test_an_address_without_a_scheduler_fails_at_once(closed_port, address, raised, said):
    with pytest.raises(raised, match=said):
        list(run_jobs_on_dask({1: dict}, address.format(f"127.0.0.1:{closed_port}"), 60.0))


def test_another_program_on_the_port_is_reported(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(dask_cluster, "CONNECT_TIMEOUT_S", 0.1)
    with (
        socket.create_server(("127.0.0.1", 0)) as silent,
        pytest.raises(Unavailable, match="dashboard has another port"),
    ):
        list(run_jobs_on_dask({1: dict}, f"tcp://127.0.0.1:{silent.getsockname()[1]}", 60.0))


def test_a_scheduler_without_workers_is_reported(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(dask_cluster, "WORKER_TIMEOUT_S", 0.2)
    with (
        local_cluster(workers=0) as cluster,
        pytest.raises(Unavailable, match="no worker connected within 0 s"),
    ):
        list(run_jobs_on_dask({1: dict}, cluster.scheduler_address, 60.0))


def test_without_dask_it_says_what_to_install(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "distributed", None)
    with pytest.raises(Refused) as refused:
        list(run_jobs_on_dask({1: dict}, "tcp://", 60.0))
    assert refused.value.next_step.endswith(
        f"scripts/bootstrap {cache()} --inexact --extra distributed"
    )
