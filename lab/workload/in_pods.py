"""Generates the load on an existing cluster, with programs that run in pods.

There the requests must not pass the API server, so they cannot come from this machine. Each load
pod runs a Locust worker, and the first one also runs Locust's master and the Consul watchers. The
workers print their requests, and threads of the lab copy them into the run's file. Every program
runs under loadtests/kill_on_disconnect.py, so none outlives the lab by more than 10 s.
"""

import math
import threading
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from lab.adapters.child_process import ChildProcess
from lab.adapters.shell import read_log_tail
from lab.experiments.model import Workload
from lab.workload.locust import (
    KILL_GRACE_S,
    LAST_REQUESTS_S,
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

STANDARD_OUTPUT = "-"
"""With this file name, Locust prints its requests. A pod cannot reach the run's own file."""

FIRST_REQUEST_TIMEOUT_S = 60
"""Master and worker start in 3 s with a core each, but a small node has only a fraction of one."""

StartInPod = Callable[[str, Sequence[str], Path], ChildProcess]
"""Such a function takes the name of a pod, a command to run there, and a file for its errors."""


def workers_for(workload: Workload) -> int:
    """Return the number of Locust workers that the workload needs, each in a pod of its own."""
    return math.ceil(workload.requests_per_s / REQUESTS_PER_WORKER)


class LoadInPods:
    """Implements `LoadGenerator` with processes in pods.

    Args:
        settings: the load. Here `zero_s` is the start of the run in Unix time, by the nodes' clock.
        pods: returns the IP address of each load pod, by name.
        start: starts a command in a pod.
    """

    def __init__(
        self, settings: LoadSettings, pods: Callable[[], Mapping[str, str]], start: StartInPod
    ) -> None:
        self._settings = settings
        self._list_pods = pods
        self._start_in_pod = start
        self._log = settings.csv.with_name("locust.log")

        # Even a role with only one program has a list, so that all can be stopped alike.
        self._master: list[ChildProcess] = []
        self._workers: list[ChildProcess] = []
        self._stopped_workers: list[ChildProcess] = []
        self._watchers: list[ChildProcess] = []
        self._backlog: list[ChildProcess] = []

        self._copy_threads: list[threading.Thread] = []
        self._csv_lock = threading.Lock()
        self._first_request = threading.Event()

    def start(self, profile: str, duration_s: float) -> None:
        """Stop the running profile, and start `profile` (steady or flood) for `duration_s`.

        The call blocks until the run's first request is recorded, a program fails, or
        `FIRST_REQUEST_TIMEOUT_S` is over. It raises in none of these cases: the run goes on while
        a slow Locust is still starting, and learns of a failed one from `problem`.
        """
        self._stop_sending()
        settings = self._settings
        address_by_pod = self._list_pods()
        first_pod = next(iter(address_by_pod))

        variables = locust_environment(settings, duration_s)
        variables["LOAD_CSV"] = STANDARD_OUTPUT
        variables["LOAD_MASTER"] = address_by_pod[first_pod]
        variables["LOAD_WORKERS"] = str(len(address_by_pod))
        _mark_zero_as_unix_time(variables)

        locust = [f"loadtests/{profile}.py", settings.host]
        self._master.append(self._spawn(first_pod, locust, {**variables, "LOAD_ROLE": "master"}))
        for pod in address_by_pod:
            self._workers.append(self._spawn(pod, locust, {**variables, "LOAD_ROLE": "worker"}))

        if settings.watches and not self._watchers:
            arguments = [str(settings.watches), CONSUL_ADDRESS, str(settings.workloads)]
            self._watchers.append(self._spawn(first_pod, ["loadtests/watchers.py", *arguments], {}))

        for _second in range(FIRST_REQUEST_TIMEOUT_S):
            if self._first_request.wait(1.0) or self.problem():
                return

    def start_backlog(self, lines: int, duration_s: float) -> None:
        """Start a second Locust, which makes the pods write these lines within `duration_s`."""
        variables = backlog_environment(self._settings, lines, duration_s)
        _mark_zero_as_unix_time(variables)

        first_pod = next(iter(self._list_pods()))
        locust = ["loadtests/backlog.py", self._settings.host]
        self._backlog.append(self._spawn(first_pod, locust, variables))

    def stop_backlog(self) -> None:
        _stop_programs(self._backlog)

    def stop(self) -> None:
        """Stop all programs that are running, and wait until the open requests are recorded."""
        self._stop_sending()
        _stop_programs(self._backlog)
        _stop_programs(self._watchers)

        for worker in self._stopped_workers:
            worker.wait(LAST_REQUESTS_S)
        _stop_programs(self._stopped_workers)

        for thread in self._copy_threads:
            thread.join(KILL_GRACE_S)

    def problem(self) -> str | None:
        """Return how a program has failed, with the end of the log, or None if none has."""
        for program in (*self._master, *self._workers, *self._backlog, *self._watchers):
            if program.code:
                log_tail = read_log_tail(self._log)
                return f"a program of the load stopped with exit code {program.code}: {log_tail}"
        return None

    def _stop_sending(self) -> None:
        """Ask the workers to stop, and leave them to wait for their open requests."""
        for worker in self._workers:
            worker.send(STOP_SENDING)
        self._stopped_workers += self._workers
        self._workers = []

        # The master cannot wait, because the next one needs its port.
        _stop_programs(self._master)

    def _spawn(self, pod: str, argv: Sequence[str], variables: Mapping[str, str]) -> ChildProcess:
        """Start a Python program in a pod, and a thread that records the requests it prints."""
        assignments = [f"{name}={value}" for name, value in variables.items()]
        command = ["env", *assignments, "python3", "-S", "loadtests/kill_on_disconnect.py", *argv]
        program = self._start_in_pod(pod, command, self._log)

        thread = threading.Thread(
            target=self._copy_requests, args=(program,), name=f"requests of {pod}", daemon=True
        )
        self._copy_threads.append(thread)
        thread.start()
        return program

    def _copy_requests(self, program: ChildProcess) -> None:
        with program.output:
            for row in program.output:
                with self._csv_lock, self._settings.csv.open("ab") as file:
                    if file.tell() == 0:
                        file.write(CSV_HEADER)
                    if row.endswith(b"\n"):  # A row that was cut short would spoil the next one.
                        file.write(row)
                self._first_request.set()


def _mark_zero_as_unix_time(variables: dict[str, str]) -> None:
    """Tell Locust that the start of the run is given in Unix time, not on its monotonic clock."""
    variables["LOAD_ZERO_EPOCH_S"] = variables.pop("LOAD_ZERO_S")


def _stop_programs(programs: list[ChildProcess]) -> None:
    """Stop the programs, and empty the list."""
    # A program ends when its input closes. All inputs close first, so that they end in parallel.
    for program in programs:
        program.close_stdin_and_wait(0)

    while programs:
        program = programs.pop()
        program.close_stdin_and_wait(KILL_GRACE_S)
        program.end(KILL_GRACE_S)
