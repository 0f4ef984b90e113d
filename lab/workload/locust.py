"""Generates the load with processes on this machine, and defines the settings of any load.

The load comes from programs in loadtests/, because importing Locust would patch the lab's process:

* The *profile*, steady.py or flood.py, sends the users' requests with Locust.
* backlog.py is a second Locust, which makes the app write extra log lines.
* watchers.py keeps *blocking queries* open at Consul, which wait until a service changes.

All of them exit when the lab does. A profile that is asked to stop still waits for its open
requests, so that the slowest ones are recorded too.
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
from lab.experiments.model import Workload

REQUESTS_FILE = REQUESTS_FILES[0]
"""A new run records its requests in this file. The further names are those of older versions."""

KILL_GRACE_S = 5.0
"""SIGKILL follows SIGTERM after this time. An idle machine needs 0.5 s, and waiting longer would
delay the healing."""

STOP_SENDING = b"!"
"""On this input, Locust sends no more requests, and exits once the open ones have ended."""

DRAIN_TIMEOUT_S = TIMEOUT_MS / 1000 + 2.0
"""A stopped Locust may wait this long for open requests: their time-out, plus a margin."""


@dataclass(frozen=True, slots=True)
class LoadSettings:
    """Defines what the load generator requests, how often, and where it records the results.

    Larger requests than `lines_each` load the pods unevenly, and smaller ones cost more CPU.
    `run_start_s` is monotonic time for load from this machine, and Unix time for load from pods.
    """

    requests_file: Path  # gets a CSV row for each request (`lab.core.requests`)
    requests_per_s: float  # page requests to all pods together, in both profiles
    flood_lines_per_s: float  # log lines that the flood requests from all pods together
    run_start_s: float  # A request's `at_s` counts from here.
    host: str = f"http://{HOST}:{DEFAULT_ENDPOINTS.app}"  # the app or the load balancer
    lines_each: int = 200  # log lines per request of the flood
    blocking_queries: int = 0  # how many are kept open at Consul's servers
    consul: str = f"{HOST}:{DEFAULT_ENDPOINTS.consul_servers}"
    further_hosts: tuple[str, ...] = ()  # the app in further clusters, each with an equal share
    service_count: int = 0  # how many services the queries are spread over, or 0 for only `app`

    @classmethod
    def for_workload(
        cls,
        workload: Workload,
        folder: Path,
        run_start_s: float,
        endpoints: Endpoints = DEFAULT_ENDPOINTS,
    ) -> "LoadSettings":
        """Return the settings for an experiment's workload, with its requests file in `folder`."""
        app_port = endpoints.balancer if workload.through == "balancer" else endpoints.app
        return cls(
            requests_file=folder / REQUESTS_FILE,
            requests_per_s=workload.requests_per_s,
            flood_lines_per_s=workload.flood_lines_per_s,
            run_start_s=run_start_s,
            host=f"http://{HOST}:{app_port}",
            blocking_queries=workload.watches,
            consul=f"{HOST}:{endpoints.consul_servers}",
            further_hosts=tuple(f"http://{HOST}:{port}" for port in endpoints.further_apps),
            service_count=workload.own_services,
        )


class LocalLoadGenerator:
    """Implements `LoadGenerator` and `BlockingQueries` with child processes."""

    def __init__(self, settings: LoadSettings) -> None:
        self._settings = settings
        self._log = settings.requests_file.with_name("locust.log")
        self._profile_process: ChildProcess | None = None
        self._backlog_writer: ChildProcess | None = None
        self._watchers: ChildProcess | None = None
        self._draining_profiles: list[ChildProcess] = []  # They only wait for their open requests.

    def start(self, profile: str, duration_s: float) -> None:
        """Stop the running profile, and start `profile` (steady or flood) for `duration_s`.

        The first call also opens the blocking queries.

        Raises:
            Unavailable: Locust or the watchers cannot be started.
        """
        self._stop_sending()

        argv = locust_argv(profile, self._settings.host)
        self._profile_process = self._start_child(
            argv, locust_environment(self._settings, duration_s)
        )
        self.start_watchers(open_queries=self._settings.blocking_queries)

    def start_watchers(self, open_queries: int) -> None:
        """Start watchers.py if the load has blocking queries, unless it is running already.

        At first only `open_queries` of the queries are open. `limit_queries` changes that number.
        """
        if self._settings.blocking_queries and self._watchers is None:
            argv = watchers_argv(self._settings)
            self._watchers = self._start_child(argv, {"LOAD_FIRST_QUERIES": str(open_queries)})

    def limit_queries(self, number: int) -> None:
        """Keep only this many queries open. The others close at once, until the limit is raised."""
        if self._watchers:
            self._watchers.send(f"{number}\n".encode())

    def count_open_queries(self) -> int:
        """Count the connections of watchers.py, one for each query."""
        return count_tcp_connections(self._watchers.pid) if self._watchers else 0

    def start_backlog(self, lines: int, duration_s: float) -> None:
        """Start a second Locust, which makes the app log this many lines within `duration_s`."""
        argv = locust_argv("backlog", self._settings.host)
        variables = backlog_environment(self._settings, lines, duration_s)
        self._backlog_writer = self._start_child(argv, variables)

    def stop_backlog(self) -> None:
        if self._backlog_writer:
            self._backlog_writer.end(KILL_GRACE_S)
            self._backlog_writer = None

    def stop(self) -> None:
        """Stop all programs that are running, and wait until the open requests are recorded."""
        self._stop_sending()
        self.stop_backlog()
        if self._watchers:
            self._watchers.end(KILL_GRACE_S)
            self._watchers = None

        # A profile stays listed during the wait, so that an interrupted `stop` can be repeated.
        while self._draining_profiles:
            self._draining_profiles[-1].wait(DRAIN_TIMEOUT_S)
            self._draining_profiles.pop().end(KILL_GRACE_S)

    def problem(self) -> str | None:
        """Return which program has failed, with the end of the log, or None if none has."""
        programs = [
            ("Locust", self._profile_process),
            ("Locust", self._backlog_writer),
            ("the program that watches Consul", self._watchers),
        ]
        for name, program in programs:
            if program is not None and program.code not in (None, 0):
                return f"{name} stopped with exit code {program.code}: {read_log_tail(self._log)}"
        return None

    def _start_child(self, argv: Sequence[str], variables: Mapping[str, str]) -> ChildProcess:
        # The program watches its standard input, and exits when the lab's end of it closes.
        return ChildProcess(argv, self._log, {**variables, "LOAD_PARENT_FD": "0"})

    def _stop_sending(self) -> None:
        """Ask the running profile to stop, and leave it to wait for its open requests."""
        if self._profile_process:
            self._profile_process.send(STOP_SENDING)
            self._draining_profiles.append(self._profile_process)
            self._profile_process = None


def locust_argv(program: str, host: str) -> list[str]:
    """Return the command that runs "steady", "flood" or "backlog" against `host`."""
    return [sys.executable, str(project() / "loadtests" / f"{program}.py"), host]


def watchers_argv(settings: LoadSettings) -> list[str]:
    """Return the command that keeps the blocking queries open."""
    program = str(project() / "loadtests" / "watchers.py")
    arguments = [str(settings.blocking_queries), settings.consul, str(settings.service_count)]
    return [sys.executable, program, *arguments]


def locust_environment(settings: LoadSettings, duration_s: float) -> dict[str, str]:
    """Return the settings as the environment variables that loadtests/shared.py reads."""
    variables = {
        "LOAD_CSV": str(settings.requests_file),
        "LOAD_REQUESTS": f"{settings.requests_per_s:g}",
        "LOAD_LINES": f"{settings.flood_lines_per_s:g}",
        "LOAD_LINES_EACH": str(settings.lines_each),
        "LOAD_DURATION_S": f"{duration_s:g}",
        "LOAD_ZERO_S": f"{settings.run_start_s:.6f}",
        "PYTHONDONTWRITEBYTECODE": "1",
    }
    if settings.further_hosts:
        variables["LOAD_FURTHER_HOSTS"] = " ".join(settings.further_hosts)
    return variables


def backlog_environment(settings: LoadSettings, lines: int, duration_s: float) -> dict[str, str]:
    """Return the environment variables that loadtests/backlog.py reads."""
    variables = locust_environment(settings, duration_s)
    variables["LOAD_CSV"] = os.devnull  # These requests are not the users', so they do not count.
    variables["LOAD_BACKLOG_LINES"] = str(lines)
    return variables
