"""Generates the load of a run with child processes on this machine.

Importing Locust would patch the lab's own process, so the load comes from programs in loadtests/:

* A *profile*, steady.py or flood.py, sends the users' requests with Locust.
* backlog.py is a second Locust, which makes the app write extra log lines.
* watchers.py keeps blocking queries open at Consul. Each waits until a service changes.

The lab controls a program through its standard input:

* `STOP_SENDING` ends a profile. It first waits for its open requests, which is called *draining*,
  so that the slowest requests are recorded too.
* A line with a number tells watchers.py how many queries to keep open.
* Every program exits when the input closes, which also happens if the lab is killed.
"""

import sys
from collections.abc import Mapping, Sequence

from lab.adapters.child_process import ChildProcess
from lab.adapters.local_processes import count_tcp_connections
from lab.adapters.shell import read_log_tail
from lab.core.paths import project
from lab.workload.settings import LoadSettings, backlog_environment, locust_environment
from lab.workload.stopping import DRAIN_TIMEOUT_S, KILL_GRACE_S, STOP_SENDING

STDIN_FD = 0


class LocalLoadGenerator:
    """Starts and stops the load programs. At most one of each kind is sending at a time."""

    def __init__(self, settings: LoadSettings) -> None:
        self._settings = settings
        self._profile: ChildProcess | None = None
        self._backlog_writer: ChildProcess | None = None
        self._watchers: ChildProcess | None = None
        self._draining_profiles: list[ChildProcess] = []

    def start(self, profile: str, duration_s: float) -> None:
        """Replace the running profile by `profile`, "steady" or "flood", for `duration_s`.

        All blocking queries are opened too, unless `start_watchers` has been called before.

        Raises:
            Unavailable: a program cannot be started.
        """
        self._drain_profile()

        argv = locust_argv(profile, self._settings.app_url)
        variables = locust_environment(self._settings, duration_s)
        self._profile = self._start_program(argv, variables)

        self.start_watchers(initial_limit=self._settings.blocking_queries)

    def start_watchers(self, initial_limit: int) -> None:
        """Start watchers.py, unless it is running already or the load has no blocking queries.

        It opens at most `initial_limit` of the queries, until `limit_queries` sets another limit.
        """
        if self._watchers is not None or not self._settings.blocking_queries:
            return

        variables = {"LOAD_FIRST_QUERIES": str(initial_limit)}
        self._watchers = self._start_program(watchers_argv(self._settings), variables)

    def limit_queries(self, number: int) -> None:
        """Keep only this many queries open. The others close at once, until the limit is raised."""
        if self._watchers:
            self._watchers.send(f"{number}\n".encode())

    def count_open_queries(self) -> int:
        """Count the connections of watchers.py, which has one for each query."""
        return count_tcp_connections(self._watchers.pid) if self._watchers else 0

    def start_backlog(
        self, lines: int, duration_s: float, nodes: Mapping[str, float] | None = None
    ) -> None:
        """Start a second Locust, which makes the app log this many lines within `duration_s`."""
        argv = locust_argv("backlog", self._settings.app_url)
        variables = backlog_environment(self._settings, lines, duration_s, nodes)
        self._backlog_writer = self._start_program(argv, variables)

    def stop_backlog(self) -> None:
        if self._backlog_writer:
            self._backlog_writer.end(KILL_GRACE_S)
            self._backlog_writer = None

    def stop(self) -> None:
        """Stop all programs that are running, and wait until the open requests are recorded."""
        self._drain_profile()
        self.stop_backlog()
        if self._watchers:
            self._watchers.end(KILL_GRACE_S)
            self._watchers = None

        # A profile stays listed during the wait, so that an interrupted `stop` can be repeated.
        while self._draining_profiles:
            profile = self._draining_profiles[-1]
            profile.wait(DRAIN_TIMEOUT_S)
            self._draining_profiles.pop()
            profile.end(KILL_GRACE_S)  # This terminates it only if it is still running.

    def problem(self) -> str | None:
        """Return which program has failed, with the end of the log, or None if none has."""
        programs = [
            ("Locust", self._profile),
            ("Locust", self._backlog_writer),
            ("the program that watches Consul", self._watchers),
        ]
        for name, program in programs:
            if program is not None and program.has_failed:
                log_tail = read_log_tail(self._settings.log_file)
                return f"{name} stopped with exit code {program.code}: {log_tail}"
        return None

    def _start_program(self, argv: Sequence[str], variables: Mapping[str, str]) -> ChildProcess:
        """Start a program that takes the lab's commands on its standard input."""
        environment = {**variables, "LOAD_PARENT_FD": str(STDIN_FD)}
        return ChildProcess(argv, self._settings.log_file, environment)

    def _drain_profile(self) -> None:
        """Tell the running profile to send no more requests. This does not wait for its exit."""
        if self._profile:
            self._profile.send(STOP_SENDING)
            self._draining_profiles.append(self._profile)
            self._profile = None


def locust_argv(program: str, app_url: str) -> list[str]:
    """Return the command that runs "steady", "flood" or "backlog" against the app."""
    return [sys.executable, str(project() / "loadtests" / f"{program}.py"), app_url]


def watchers_argv(settings: LoadSettings) -> list[str]:
    """Return the command that keeps the blocking queries open."""
    program = str(project() / "loadtests" / "watchers.py")
    query_count = str(settings.blocking_queries)
    service_count = str(settings.service_count)
    return [sys.executable, program, query_count, settings.consul_address, service_count]
