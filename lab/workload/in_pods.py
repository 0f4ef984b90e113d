"""Generates the load on an existing cluster, with programs that run in pods.

There the requests must not pass through the API server, so they cannot come from this machine. Each
load pod runs a Locust worker. The first pod also runs Locust's master, and loadtests/watchers.py,
which keeps long-polling queries open at Consul. The workers print a CSV row for each request, and
the lab copies these rows into the run's file. No program outlives the lab by more than 10 s,
because each runs under loadtests/kill_on_disconnect.py.
"""

import math
import threading
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from lab.adapters.child_process import ChildProcess
from lab.adapters.shell import read_log_tail
from lab.experiments.model import Workload
from lab.workload.locust import (
    DRAIN_TIMEOUT_S,
    KILL_GRACE_S,
    STOP_SENDING,
    LoadSettings,
    backlog_environment,
    locust_environment,
)

APP_URLS = {"pods": "http://app:8080", "balancer": "http://balancer-external:8080"}
"""Within the cluster, the app has one URL for each value of `workload.through`."""
CONSUL_ADDRESS = "consul-external:8500"

REQUESTS_PER_WORKER = 200
"""One worker can sustain this many requests per second (loadtests/shared.py)."""

CSV_HEADER = b"at_s,epoch_s,profile,name,latency_ms,status,error\r\n"

FIRST_REQUEST_TIMEOUT_S = 60
"""Master and worker start in 3 s with a core each, but a small node has only a fraction of one."""

StartInPod = Callable[[str, Sequence[str], Path], ChildProcess]
"""The arguments are the name of a pod, a command to run there, and a file for its errors."""


def workers_for(workload: Workload) -> int:
    """Return the number of Locust workers that the workload needs, each in a pod of its own."""
    return math.ceil(workload.requests_per_s / REQUESTS_PER_WORKER)


class LoadInPods:
    """Implements `LoadGenerator` with processes in pods.

    Args:
        settings: the load. Its `run_start_s` is Unix time, because pods lack our monotonic clock.
        pods: returns the IP address of each load pod, by name.
        start: starts a command in a pod.
    """

    def __init__(
        self, settings: LoadSettings, pods: Callable[[], Mapping[str, str]], start: StartInPod
    ) -> None:
        self._settings = settings
        self._list_pods = pods
        self._start_in_pod = start
        self._log = settings.requests_file.with_name("locust.log")
        self._requests = _RequestsFile(settings.requests_file)

        # Each list has the running programs of one role. Only the workers can be more than one.
        self._master: list[ChildProcess] = []
        self._workers: list[ChildProcess] = []
        self._backlog_writer: list[ChildProcess] = []
        self._watchers: list[ChildProcess] = []
        self._draining_workers: list[ChildProcess] = []  # They wait for their open requests.

    def start(self, profile: str, duration_s: float) -> None:
        """Stop the running profile, and start `profile` (steady or flood) for `duration_s`.

        This waits for the run's first request, but raises nothing if that does not come. The run
        goes on while a slow Locust is still starting, and learns of a failed one from `problem`.
        """
        self._stop_sending()
        address_by_pod = self._list_pods()
        first_pod = next(iter(address_by_pod))

        self._start_locust(profile, duration_s, address_by_pod, master_pod=first_pod)
        if self._settings.blocking_queries and not self._watchers:
            self._start_watchers(first_pod)
        self._await_first_request()

    def _await_first_request(self) -> None:
        """Wait until a request is recorded, a program has failed, or the time is up."""
        for _second in range(FIRST_REQUEST_TIMEOUT_S):
            if self._requests.has_rows.wait(timeout=1.0) or self.problem():
                return

    def _start_locust(
        self, profile: str, duration_s: float, address_by_pod: Mapping[str, str], master_pod: str
    ) -> None:
        argv = [f"loadtests/{profile}.py", self._settings.host]
        variables = _rename_start_variable(locust_environment(self._settings, duration_s))
        variables["LOAD_CSV"] = "-"  # This is standard output. A pod cannot reach the run's file.
        variables["LOAD_MASTER"] = address_by_pod[master_pod]
        variables["LOAD_WORKERS"] = str(len(address_by_pod))

        self._master.append(self._spawn(master_pod, argv, {**variables, "LOAD_ROLE": "master"}))
        for pod in address_by_pod:
            self._workers.append(self._spawn(pod, argv, {**variables, "LOAD_ROLE": "worker"}))

    def _start_watchers(self, pod: str) -> None:
        query_count = str(self._settings.blocking_queries)
        service_count = str(self._settings.service_count)
        argv = ["loadtests/watchers.py", query_count, CONSUL_ADDRESS, service_count]
        self._watchers.append(self._spawn(pod, argv, variables={}))

    def start_backlog(self, lines: int, duration_s: float) -> None:
        """Start a second Locust, which makes the app log this many lines within `duration_s`."""
        argv = ["loadtests/backlog.py", self._settings.host]
        variables = _rename_start_variable(backlog_environment(self._settings, lines, duration_s))
        first_pod = next(iter(self._list_pods()))
        self._backlog_writer.append(self._spawn(first_pod, argv, variables))

    def stop_backlog(self) -> None:
        _stop_programs(self._backlog_writer)

    def stop(self) -> None:
        """Stop all programs that are running, and wait until the open requests are recorded."""
        self._stop_sending()
        _stop_programs(self._backlog_writer)
        _stop_programs(self._watchers)

        for worker in self._draining_workers:
            worker.wait(DRAIN_TIMEOUT_S)
        _stop_programs(self._draining_workers)
        self._requests.wait_for_last_rows()

    def problem(self) -> str | None:
        """Return how a program has failed, with the end of the log, or None if none has."""
        for program in (*self._master, *self._workers, *self._backlog_writer, *self._watchers):
            if program.code not in (None, 0):
                log_tail = read_log_tail(self._log)
                return f"a program of the load stopped with exit code {program.code}: {log_tail}"
        return None

    def _stop_sending(self) -> None:
        """Ask the workers to stop, and leave them to wait for their open requests."""
        for worker in self._workers:
            worker.send(STOP_SENDING)
        self._draining_workers += self._workers
        self._workers = []
        _stop_programs(self._master)  # The next master needs its port at once.

    def _spawn(self, pod: str, argv: Sequence[str], variables: Mapping[str, str]) -> ChildProcess:
        """Start a Python program in a pod, and record the requests that it prints."""
        assignments = [f"{name}={value}" for name, value in variables.items()]
        # The wrapper needs only the standard library, so `-S` skips the search for packages.
        command = ["env", *assignments, "python3", "-S", "loadtests/kill_on_disconnect.py", *argv]
        program = self._start_in_pod(pod, command, self._log)
        self._requests.copy_rows_from(program, pod)
        return program


def _rename_start_variable(variables: Mapping[str, str]) -> dict[str, str]:
    """Rename the variable for the run's start, which tells Locust that it holds a Unix time."""
    renamed = dict(variables)
    renamed["LOAD_ZERO_EPOCH_S"] = renamed.pop("LOAD_ZERO_S")
    return renamed


def _stop_programs(programs: list[ChildProcess]) -> None:
    """Stop the programs, and remove each from the list."""
    # A program exits when its input closes. All inputs close first, so they exit in parallel.
    for program in programs:
        program.close_stdin_and_wait(within_s=0)

    while programs:
        program = programs.pop()
        program.wait(KILL_GRACE_S)
        program.end(KILL_GRACE_S)  # If it has not exited, it gets SIGTERM, and later SIGKILL.


class _RequestsFile:
    """Collects the CSV rows that several programs print in one file, with a thread for each."""

    def __init__(self, path: Path) -> None:
        self.has_rows = threading.Event()
        self._path = path
        self._lock = threading.Lock()
        self._threads: list[threading.Thread] = []

    def copy_rows_from(self, program: ChildProcess, pod: str) -> None:
        name = f"requests of {pod}"
        thread = threading.Thread(target=self._copy, args=(program,), name=name, daemon=True)
        self._threads.append(thread)
        thread.start()

    def wait_for_last_rows(self) -> None:
        for thread in self._threads:
            thread.join(KILL_GRACE_S)

    def _copy(self, program: ChildProcess) -> None:
        with program.output:
            for row in program.output:
                with self._lock, self._path.open("ab") as file:
                    if file.tell() == 0:
                        file.write(CSV_HEADER)
                    if row.endswith(b"\n"):  # A row that was cut short would spoil the next one.
                        file.write(row)
                self.has_rows.set()
