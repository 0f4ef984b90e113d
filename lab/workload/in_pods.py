"""Generates the load on an existing cluster: Locust's master and workers and the Consul watchers run in pods.

Each runs under loadtests/kill_on_disconnect.py, so none outlives the lab by more than 10 s.
Workers print their requests, which go to the run's file.
"""

import math
import threading
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from lab.adapters.child_process import ChildProcess
from lab.adapters.shell import read_log_tail
from lab.experiments.experiment import Workload
from lab.workload.locust import KILL_GRACE_S, LAST_REQUESTS_S, STOP_SENDING, LoadSettings, backlog_environment, locust_environment

APP_URLS = {"pods": "http://app:8080", "balancer": "http://balancer-external:8080"}
"""The keys are the values of `workload.through`."""
CONSUL_ADDRESS = "consul-external:8500"
REQUESTS_PER_WORKER = 200
"""One worker can sustain this many requests per second (loadtests/shared.py)."""
CSV_HEADER = b"at_s,epoch_s,profile,name,latency_ms,status,error\r\n"
FIRST_REQUEST_TIMEOUT_S = 60.0
"""Master and worker start in 3 s with a core each, but a small core node has a fraction of one."""

Start = Callable[[str, Sequence[str], Path], ChildProcess]
"""This function starts a command in a pod, and writes its errors to a file."""


def workers_for(workload: Workload) -> int:
    """Return the number of Locust workers; each needs a pod."""
    return math.ceil(workload.requests_per_s / REQUESTS_PER_WORKER)


class LoadInPods:
    """Implements `LoadGenerator` with processes in pods.

    Args:
        settings: `zero_s` is the start of the run by the nodes' wall clock, in seconds since 1970.
        pods: returns the address of each pod for a worker, by name. The first one also has the master and the watchers.
        start: starts a command in a pod.
    """

    def __init__(self, settings: LoadSettings, pods: Callable[[], Mapping[str, str]], start: Start) -> None:
        self._settings = settings
        self._pods = pods
        self._start = start
        self._log = settings.csv.with_name("locust.log")
        self._master: list[ChildProcess] = []
        self._workers: list[ChildProcess] = []
        self._stopping: list[ChildProcess] = []
        self._watchers: list[ChildProcess] = []
        self._backlog: list[ChildProcess] = []
        self._copying: list[threading.Thread] = []
        self._writing = threading.Lock()
        self._began = threading.Event()

    def start(self, profile: str, duration_s: float) -> None:
        """Start `profile` for `duration_s`, after stopping the current one. The first call waits for the first request."""
        self._stop_sending()
        pods, settings = self._pods(), self._settings
        first = next(iter(pods))
        variables = {
            **locust_environment(settings, duration_s),
            "LOAD_CSV": "-",
            "LOAD_MASTER": pods[first],
            "LOAD_WORKERS": str(len(pods)),
        }
        variables["LOAD_ZERO_EPOCH_S"] = variables.pop("LOAD_ZERO_S")
        self._master.append(self._start_in_pod(first, {**variables, "LOAD_ROLE": "master"}, f"{profile}.py", settings.host))
        for pod in pods:
            self._workers.append(self._start_in_pod(pod, {**variables, "LOAD_ROLE": "worker"}, f"{profile}.py", settings.host))
        if settings.watches and not self._watchers:
            self._watchers.append(
                self._start_in_pod(first, {}, "watchers.py", str(settings.watches), CONSUL_ADDRESS, str(settings.workloads))
            )
        for _ in range(round(FIRST_REQUEST_TIMEOUT_S)):
            if self._began.wait(1.0) or self.problem():
                return

    def start_backlog(self, lines: int, duration_s: float) -> None:
        """Start a second Locust in the first pod, which makes the pods write these lines within `duration_s`."""
        variables = backlog_environment(self._settings, lines, duration_s)
        variables["LOAD_ZERO_EPOCH_S"] = variables.pop("LOAD_ZERO_S")
        self._backlog.append(self._start_in_pod(next(iter(self._pods())), variables, "backlog.py", self._settings.host))

    def stop_backlog(self) -> None:
        """Stop the second Locust. Idempotent."""
        _stop_programs(self._backlog)

    def stop(self) -> None:
        """Stop all programs, and wait for their last requests. Idempotent."""
        self._stop_sending()
        _stop_programs(self._backlog)
        _stop_programs(self._watchers)
        for worker in self._stopping:
            worker.wait(LAST_REQUESTS_S)
        _stop_programs(self._stopping)
        for thread in self._copying:
            thread.join(KILL_GRACE_S)

    def problem(self) -> str | None:
        """Return why a program stopped early, with the end of the log, or None."""
        programs = (*self._master, *self._workers, *self._backlog, *self._watchers)
        code = next((program.code for program in programs if program.code), None)
        return f"a program of the load stopped with exit code {code}: {read_log_tail(self._log)}" if code else None

    def _stop_sending(self) -> None:
        """Leave the workers to wait for their open requests. The master is killed, because the next one needs its port."""
        for worker in self._workers:
            worker.send(STOP_SENDING)
        self._stopping += self._workers
        self._workers = []
        _stop_programs(self._master)

    def _start_in_pod(self, pod: str, variables: Mapping[str, str], program: str, *args: str) -> ChildProcess:
        command = ["env", *(f"{name}={value}" for name, value in variables.items()), "python3", "-S", "loadtests/kill_on_disconnect.py"]
        running = self._start(pod, [*command, f"loadtests/{program}", *args], self._log)
        self._copying.append(
            thread := threading.Thread(target=self._copy_requests_to_csv, args=(running,), name=f"requests of {pod}", daemon=True)
        )
        thread.start()
        return running

    def _copy_requests_to_csv(self, running: ChildProcess) -> None:
        with running.output:
            for row in running.output:
                with self._writing, self._settings.csv.open("ab") as file:
                    file.write((b"" if file.tell() else CSV_HEADER) + (row if row.endswith(b"\n") else b""))
                self._began.set()


def _stop_programs(programs: list[ChildProcess]) -> None:
    for program in programs:
        program.close_stdin_and_wait(0)
    while programs:
        program = programs.pop()
        program.close_stdin_and_wait(KILL_GRACE_S)
        program.end(KILL_GRACE_S)
