"""Generates the load on an existing cluster, with programs that run in pods.

The requests must not pass through the cluster's API server, so they cannot come from this machine.
Each load pod runs a Locust worker, which prints a CSV row for each request. The first pod also runs
Locust's master, and loadtests/watchers.py, which keeps long-polling queries open at Consul.

Every program runs under loadtests/kill_on_disconnect.py. That wrapper kills the program when its
standard input closes, or when the lab's heartbeats on that input have been missing for 10 s.
"""

import math
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from lab.adapters.child_process import ChildProcess
from lab.adapters.shell import read_log_tail
from lab.experiments.model import Workload
from lab.workload.request_rows import RowCollector
from lab.workload.settings import LoadSettings, backlog_environment, locust_environment
from lab.workload.stopping import DRAIN_TIMEOUT_S, KILL_GRACE_S, STOP_SENDING

APP_URLS = {"pods": "http://app:8080", "balancer": "http://balancer-external:8080"}
"""Within the cluster, the app has one URL for each value of `workload.through`."""
CONSUL_ADDRESS = "consul-external:8500"

REQUESTS_PER_WORKER = 200
"""One worker can sustain this many requests per second (loadtests/shared.py)."""

FIRST_REQUEST_TIMEOUT_S = 60
"""Master and worker start in 3 s with a core each, but a small node has only a fraction of one."""

PYTHON_WITH_WRAPPER = ("python3", "-S", "loadtests/kill_on_disconnect.py")
"""With `-S`, Python skips its search for installed packages, since the wrapper needs none."""

StartInPod = Callable[[str, Sequence[str], Path], ChildProcess]
"""The arguments are the name of a pod, a command to run there, and a file for its errors."""


def workers_for(workload: Workload) -> int:
    """Return the number of Locust workers that the workload needs, each in a pod of its own."""
    return math.ceil(workload.requests_per_s / REQUESTS_PER_WORKER)


class LoadInPods:
    """Starts and stops the load programs in pods, and records the requests on this machine.

    Args:
        settings: the load, with `run_start_s` as Unix time.
        list_pods: returns the IP address of each load pod, by name.
        start_in_pod: starts a command in a pod, and keeps sending heartbeats to it.
    """

    def __init__(
        self,
        settings: LoadSettings,
        list_pods: Callable[[], Mapping[str, str]],
        start_in_pod: StartInPod,
    ) -> None:
        self._settings = settings
        self._list_pods = list_pods
        self._start_in_pod = start_in_pod
        self._rows = RowCollector(settings.requests_file)

        self._master: ChildProcess | None = None
        self._workers: list[ChildProcess] = []
        self._draining_workers: list[ChildProcess] = []  # They only wait for their open requests.
        self._backlog_writer: ChildProcess | None = None
        self._watchers: ChildProcess | None = None

    def start(self, profile: str, duration_s: float) -> None:
        """Replace the running load by that of `profile`, "steady" or "flood", for `duration_s`.

        The first call also opens the queries at Consul, and waits for the first request. If that
        does not come, nothing is raised: the caller learns of a failed program from `problem`.
        """
        self._drain_workers()
        address_by_pod = self._list_pods()
        first_pod = next(iter(address_by_pod))

        self._start_locust(profile, duration_s, address_by_pod, master_pod=first_pod)
        if self._settings.blocking_queries and self._watchers is None:
            self._start_watchers(first_pod)
        self._wait_for_first_request()

    def start_backlog(
        self, lines: int, duration_s: float, nodes: Mapping[str, float] | None = None
    ) -> None:
        """Start a second Locust, which makes the app log this many lines within `duration_s`."""
        argv = ["loadtests/backlog.py", self._settings.app_url]
        variables = backlog_environment(self._settings, lines, duration_s, nodes)
        _mark_start_as_unix_time(variables)
        first_pod = next(iter(self._list_pods()))
        self._backlog_writer = self._start_program(first_pod, argv, variables)

    def stop_backlog(self) -> None:
        if self._backlog_writer:
            _stop_programs([self._backlog_writer])
            self._backlog_writer = None

    def stop(self) -> None:
        """Stop all programs that are running, and wait until the open requests are recorded."""
        self._drain_workers()
        self.stop_backlog()
        if self._watchers:
            _stop_programs([self._watchers])
            self._watchers = None

        for worker in self._draining_workers:
            worker.wait(DRAIN_TIMEOUT_S)
        _stop_programs(self._draining_workers)
        self._draining_workers = []

        self._rows.wait_for_last_rows(KILL_GRACE_S)

    def problem(self) -> str | None:
        """Return how a program has failed, with the end of the log, or None if none has."""
        for program in (self._master, *self._workers, self._backlog_writer, self._watchers):
            if program is not None and program.has_failed:
                log_tail = read_log_tail(self._settings.log_file)
                return f"a program of the load stopped with exit code {program.code}: {log_tail}"
        return None

    def _start_locust(
        self, profile: str, duration_s: float, address_by_pod: Mapping[str, str], master_pod: str
    ) -> None:
        argv = [f"loadtests/{profile}.py", self._settings.app_url]
        variables = locust_environment(self._settings, duration_s)
        variables["LOAD_CSV"] = "-"  # This is standard output. A pod cannot reach the run's file.
        variables["LOAD_MASTER"] = address_by_pod[master_pod]
        variables["LOAD_WORKERS"] = str(len(address_by_pod))
        _mark_start_as_unix_time(variables)

        self._master = self._start_program(master_pod, argv, {**variables, "LOAD_ROLE": "master"})
        for pod in address_by_pod:
            worker = self._start_program(pod, argv, {**variables, "LOAD_ROLE": "worker"})
            self._workers.append(worker)

    def _start_watchers(self, pod: str) -> None:
        query_count = str(self._settings.blocking_queries)
        service_count = str(self._settings.service_count)
        argv = ["loadtests/watchers.py", query_count, CONSUL_ADDRESS, service_count]
        self._watchers = self._start_program(pod, argv, variables={})

    def _start_program(
        self, pod: str, argv: Sequence[str], variables: Mapping[str, str]
    ) -> ChildProcess:
        assignments = [f"{name}={value}" for name, value in variables.items()]
        command = ["env", *assignments, *PYTHON_WITH_WRAPPER, *argv]
        program = self._start_in_pod(pod, command, self._settings.log_file)

        # Only the workers print rows, but the output of every program must be read and closed.
        self._rows.follow(program, pod)
        return program

    def _wait_for_first_request(self) -> None:
        """Return once any request has been recorded, a program has failed, or the time is up."""
        for _second in range(FIRST_REQUEST_TIMEOUT_S):
            if self._rows.wait_for_output(timeout_s=1.0) or self.problem():
                return

    def _drain_workers(self) -> None:
        """Tell the workers to send no more requests, and stop their master."""
        for worker in self._workers:
            worker.send(STOP_SENDING)
        self._draining_workers += self._workers
        self._workers = []

        # The next master needs this one's port at once.
        if self._master:
            _stop_programs([self._master])
            self._master = None


def _mark_start_as_unix_time(variables: dict[str, str]) -> None:
    # A pod on another machine does not share the lab's monotonic clock.
    variables["LOAD_ZERO_EPOCH_S"] = variables.pop("LOAD_ZERO_S")


def _stop_programs(programs: Sequence[ChildProcess]) -> None:
    """Ask all programs to exit, so that they do so in parallel, and terminate any that stays."""
    for program in programs:
        program.close_stdin()

    for program in reversed(programs):
        program.wait(KILL_GRACE_S)
        program.end(KILL_GRACE_S)
