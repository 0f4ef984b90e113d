"""Generates the load in separate processes: Locust sends the requests, and the watchers keep blocking queries open at Consul.

`lab` never imports `locust`, which patches the process. Locust stops after its duration; both stop on request, and when the lab ends.
A Locust that is stopped still waits for its open requests, so that the slowest ones are recorded too.
"""

import os
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from lab.adapters.child_process import ChildProcess
from lab.adapters.local_processes import count_tcp_connections
from lab.adapters.shell import read_log_tail
from lab.core.endpoints import DEFAULT_ENDPOINTS, HOST, Endpoints
from lab.core.paths import project
from lab.core.requests import REQUESTS_FILES, TIMEOUT_MS
from lab.experiments.experiment import Workload

KILL_GRACE_S = 5.0
"""SIGKILL follows SIGTERM after this time. An idle machine needs 0.5 s; more would delay healing."""
STOP_SENDING = b"!"
"""On this input, Locust sends no more requests, and exits once the open ones have ended (loadtests/shared.py)."""
LAST_REQUESTS_S = TIMEOUT_MS / 1000 + 2.0
"""A stopped Locust gets this long: the time-out of its last request, and a margin for a busy machine."""


@dataclass(frozen=True, slots=True)
class LoadSettings:
    """Defines what the load generator requests, how often, and where it records the results.

    Args:
        csv: each request is appended here: at_s, epoch_s, profile, name, latency_ms, status, error.
        requests_per_s: page requests over all pods, in both profiles.
        flood_lines_per_s: log lines requested over all pods, in the flood.
        zero_s: monotonic clock at the start of the run; `at_s` counts from there.
        host: URL of the app or of the load balancer.
        lines_each: log lines per flood request. Larger requests load the pods unevenly, smaller ones cost more CPU.
        watches: blocking queries kept open at Consul's servers while the load runs.
        workloads: the number of services that the queries are spread over, or 0 for only the service `app`.
        consul: address of Consul's servers.
        further_hosts: URLs of the app in further clusters. Each host gets an equal share of the load.
    """

    csv: Path
    requests_per_s: float
    flood_lines_per_s: float
    zero_s: float
    host: str = f"http://{HOST}:{DEFAULT_ENDPOINTS.app}"
    lines_each: int = 200
    watches: int = 0
    consul: str = f"{HOST}:{DEFAULT_ENDPOINTS.consul_servers}"
    further_hosts: tuple[str, ...] = ()
    workloads: int = 0

    @classmethod
    def for_workload(cls, workload: Workload, folder: Path, zero_s: float, endpoints: Endpoints = DEFAULT_ENDPOINTS) -> "LoadSettings":
        """Return the settings of an experiment's workload, with the requests recorded in `folder`."""
        host = f"http://{HOST}:{endpoints.balancer if workload.through == 'balancer' else endpoints.app}"
        file, consul = folder / REQUESTS_FILES[0], f"{HOST}:{endpoints.consul_servers}"
        further_hosts = tuple(f"http://{HOST}:{port}" for port in endpoints.further_apps)
        rates = workload.requests_per_s, workload.flood_lines_per_s
        return cls(
            file,
            *rates,
            zero_s,
            host,
            watches=workload.watches,
            consul=consul,
            further_hosts=further_hosts,
            workloads=workload.own_services,
        )


class LocalLoadGenerator:
    """Runs one profile at a time, and the watchers, which keep running when the profile changes."""

    def __init__(self, settings: LoadSettings) -> None:
        self._settings = settings
        self._log = settings.csv.with_name("locust.log")
        self._running: ChildProcess | None = None
        self._stopping: list[ChildProcess] = []
        self._watchers: ChildProcess | None = None
        self._backlog: ChildProcess | None = None

    def start(self, profile: str, duration_s: float) -> None:
        """Start `profile` (steady or flood) for `duration_s`, after stopping the current one.

        Raises:
            Unavailable: Locust or the watchers cannot be started.
        """
        self._stop_sending()
        self._running = self._start_child(locust_argv(profile, self._settings.host), locust_environment(self._settings, duration_s))
        self.start_watchers(self._settings.watches)

    def start_watchers(self, queries: int) -> None:
        """Start the watchers with this many of their blocking queries, unless they are running."""
        if self._settings.watches and self._watchers is None:
            self._watchers = self._start_child(watchers_argv(self._settings), {"LOAD_FIRST_QUERIES": str(queries)})

    def start_backlog(self, lines: int, duration_s: float) -> None:
        """Start a second Locust, which makes the pods write these lines within `duration_s`."""
        self._backlog = self._start_child(
            locust_argv("backlog", self._settings.host), backlog_environment(self._settings, lines, duration_s)
        )

    def stop_backlog(self) -> None:
        """Stop the second Locust; safe if it is not running."""
        if self._backlog:
            self._backlog.end(KILL_GRACE_S)
            self._backlog = None

    def stop(self) -> None:
        """Stop Locust and the watchers, and wait for the open requests; safe if none is running."""
        self._stop_sending()
        self.stop_backlog()
        if self._watchers:
            self._watchers.end(KILL_GRACE_S)
            self._watchers = None
        while self._stopping:
            self._stopping[-1].wait(LAST_REQUESTS_S)
            self._stopping.pop().end(KILL_GRACE_S)

    def limit_queries(self, number: int) -> None:
        """Keep only this many blocking queries open. The others are closed at once, and return when the limit is raised."""
        if self._watchers:
            self._watchers.send(f"{number}\n".encode())

    def count_open_queries(self) -> int:
        """Return the number of connections that the watchers have to Consul, according to the operating system."""
        return count_tcp_connections(self._watchers.pid) if self._watchers else 0

    def problem(self) -> str | None:
        """Return why Locust or the watchers stopped early, with the end of the log, or None."""
        for name, running in (("Locust", self._running), ("Locust", self._backlog), ("the program that watches Consul", self._watchers)):
            if running is not None and running.code:
                return f"{name} stopped with exit code {running.code}: {read_log_tail(self._log)}"
        return None

    def _start_child(self, command: Sequence[str], env: Mapping[str, str]) -> ChildProcess:
        return ChildProcess(command, self._log, {**env, "LOAD_PARENT_FD": "0"})

    def _stop_sending(self) -> None:
        if self._running:
            self._running.send(STOP_SENDING)
            self._stopping.append(self._running)
            self._running = None


def locust_argv(profile: str, host: str) -> list[str]:
    """Return the command that sends a profile's requests."""
    return [sys.executable, str(project() / "loadtests" / f"{profile}.py"), host]


def watchers_argv(settings: LoadSettings) -> list[str]:
    """Return the command that keeps the blocking queries open."""
    return [sys.executable, str(project() / "loadtests" / "watchers.py"), str(settings.watches), settings.consul, str(settings.workloads)]


def locust_environment(settings: LoadSettings, duration_s: float) -> dict[str, str]:
    """Return the settings as the environment variables that loadtests/shared.py reads."""
    return {
        "LOAD_CSV": str(settings.csv),
        "LOAD_REQUESTS": f"{settings.requests_per_s:g}",
        "LOAD_LINES": f"{settings.flood_lines_per_s:g}",
        "LOAD_LINES_EACH": str(settings.lines_each),
        "LOAD_DURATION_S": f"{duration_s:g}",
        "LOAD_ZERO_S": f"{settings.zero_s:.6f}",
        "PYTHONDONTWRITEBYTECODE": "1",
        **({"LOAD_FURTHER_HOSTS": " ".join(settings.further_hosts)} if settings.further_hosts else {}),
    }


def backlog_environment(settings: LoadSettings, lines: int, duration_s: float) -> dict[str, str]:
    """Return the variables of loadtests/backlog.py. Its requests are not recorded, because they are not the users'."""
    return {**locust_environment(settings, duration_s), "LOAD_CSV": os.devnull, "LOAD_BACKLOG_LINES": str(lines)}
