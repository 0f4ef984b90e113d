"""Provides what the load profiles share: their settings, Locust's users, and the request log.

The users send at fixed times and never wait for an answer, so an app that hangs still gets the full
rate. Each request is written to a CSV file, because Locust rounds its own percentiles to two
digits. The lab (lab/workload) passes the settings in these environment variables:

    LOAD_CSV            the file to which each request is appended, or - for standard output
    LOAD_REQUESTS       page requests per second, over all pods
    LOAD_LINES          log lines per second, over all pods (flood)
    LOAD_LINES_EACH     log lines per request (flood)
    LOAD_DURATION_S     seconds to run
    LOAD_ZERO_S         the monotonic clock at the start of the run; `at_s` counts from there
    LOAD_FURTHER_HOSTS  URLs of further clusters, separated by spaces; all hosts get equal shares
    LOAD_PARENT_FD      a pipe from the parent. Any input ends the sending, and the process exits
                        once the open requests are recorded. If the pipe closes, it exits at once.

In pods, Locust runs as a master and workers:

    LOAD_ROLE           master or worker
    LOAD_MASTER         the address of the master, whose port is LOAD_PORT
    LOAD_WORKERS        the number of workers
    LOAD_ZERO_EPOCH_S   instead of LOAD_ZERO_S: the Unix time at the start of the run
"""

import csv
import math
import os
import resource
import sys
import time
from collections.abc import Sequence
from pathlib import Path

import gevent
from gevent.event import Event
from gevent.os import tp_read
from gevent.pool import Group
from locust import FastHttpUser, runners, task
from locust.env import Environment

# isort: split
# Locust must come first, because it patches the standard library for gevent.
import geventhttpclient.client

# By default, the client repeats a GET if its connection is closed or reset before the answer. The
# next try can reach another pod, which would hide the failed request.
geventhttpclient.client.IDEMPOTENT_METHODS = frozenset()

FURTHER_HOSTS = os.environ.get("LOAD_FURTHER_HOSTS", "").split()
HOST_COUNT = 1 + len(FURTHER_HOSTS)

# Both rates are per host.
REQUESTS_PER_S = float(os.environ.get("LOAD_REQUESTS", "10")) / HOST_COUNT
LINES_PER_S = float(os.environ.get("LOAD_LINES", "0")) / HOST_COUNT

LINES_EACH = int(os.environ.get("LOAD_LINES_EACH", "200"))
"""Larger requests would load the pods unevenly, and smaller ones would cost more CPU."""
DURATION_S = float(os.environ.get("LOAD_DURATION_S", "60"))

ROLE = os.environ.get("LOAD_ROLE", "local")
WORKERS = int(os.environ.get("LOAD_WORKERS", "1"))
MASTER_HOST = os.environ.get("LOAD_MASTER", "")
MASTER_PORT = int(os.environ.get("LOAD_PORT", "5557"))

USER_PERIOD_S = 2.0
"""Each user sends at about this interval. So after a shorter stall of this process, the users make
up for all the requests that they missed."""
TIMEOUT_S = 10.0
"""A real user would wait about this long for an answer."""
USERS_MAX = 400
"""This many users take 20 MB of a worker's memory, and send 200 requests a second."""
SPARE_FILES = 64
"""Python, gevent and ZeroMQ keep about 20 files open."""

PARENT_GONE_EXIT_CODE = 3
COLUMNS = ("at_s", "epoch_s", "profile", "name", "latency_ms", "status", "error")


def _read_run_start_s() -> float:
    """Return the start of the run on this machine's monotonic clock. By default, that is now."""
    if monotonic_s := os.environ.get("LOAD_ZERO_S"):
        return float(monotonic_s)
    if unix_time_s := os.environ.get("LOAD_ZERO_EPOCH_S"):
        run_age_s = time.time() - float(unix_time_s)
        return time.monotonic() - run_age_s
    return time.monotonic()


RUN_START_S = _read_run_start_s()
open_requests = Group()


def users_for(rate_per_s: float) -> int:
    """Return the users for a rate: 20 for 10 requests a second, each sending every 2 s."""
    if rate_per_s <= 0:
        return 0
    wanted = max(2, round(rate_per_s * USER_PERIOD_S))
    return min(wanted, USERS_MAX * WORKERS)


class PacedUser(FastHttpUser):
    """Runs its task once in every `period_s`, in a time slot of its own.

    A subclass sets `period_s`, and `fixed_count`, which is Locust's name for its number of users.
    With 4 users and a period of 2 s, the first sends at 0, 2, 4 s, and the second at 0.5, 2.5 s.
    """

    abstract = True
    connection_timeout = TIMEOUT_S
    network_timeout = TIMEOUT_S
    # Each request has a new connection, so that the NodePort spreads the requests over the pods.
    default_headers = {"Connection": "close"}  # noqa: RUF012 (as Locust has it)

    period_s = 1.0
    users_started = 0
    open_requests_max: int | None = None  # `run` sets this if the open files are limited.

    def __init__(self, environment: Environment) -> None:
        # A request must never wait for a connection of the pool.
        self.concurrency = max(self.concurrency, math.ceil(TIMEOUT_S / self.period_s) + 2)
        super().__init__(environment)

    def on_start(self) -> None:
        """Take a slot, so that the requests of all users on all workers are evenly spaced."""
        user_class = type(self)
        # With 2 workers, the first has the slots 0, 2, 4, and the second 1, 3, 5.
        slot = user_class.users_started * WORKERS + self.environment.runner.worker_index
        user_class.users_started += 1

        self._first_slot_s = RUN_START_S + slot / self.fixed_count * self.period_s
        self._last_send_s = time.monotonic()
        gevent.sleep(self.wait_time())

    def wait_time(self) -> float:
        """Tell Locust how long to wait for the user's next slot, which is 0 if it was missed."""
        now_s = time.monotonic()

        # The last send was usually exactly on a slot, and rounding must not put it before that.
        periods_passed = (self._last_send_s - self._first_slot_s) / self.period_s
        last_slot = math.floor(periods_passed + 1e-6)
        next_slot_s = self._first_slot_s + (last_slot + 1) * self.period_s

        self._last_send_s = max(now_s, next_slot_s)
        return self._last_send_s - now_s

    def send(self, path: str, name: str) -> None:
        """Send a request without waiting for its answer. `name` is its kind in the CSV file."""
        # Skip a request for which no file is left, because its error would count against the app.
        if self.open_requests_max is None or len(open_requests) < self.open_requests_max:
            open_requests.spawn(self._request, path, name)

    def _request(self, path: str, name: str) -> None:
        # The client's own time-outs apply to each step separately, and not to the name lookup.
        with gevent.Timeout(TIMEOUT_S):
            self.client.get(path, name=name)


class PageUser(PacedUser):
    """Requests the app's page, for which the app logs a few lines."""

    fixed_count = users_for(REQUESTS_PER_S)
    period_s = fixed_count / REQUESTS_PER_S

    @task
    def request_page(self) -> None:
        self.send("/", "page")


def run(profile: str, *user_classes: type[PacedUser]) -> None:
    """Start all users at once, and exit after `LOAD_DURATION_S` or at the parent's request.

    This avoids Locust's own command, which would also obey the user's locust.conf, pyproject.toml
    and LOCUST_* variables.
    """
    environment = _create_environment(user_classes, first_host=sys.argv[1])
    _record_requests(profile, environment)
    rate_per_s = sum(user.fixed_count / user.period_s for user in environment.user_classes)
    PacedUser.open_requests_max = _reserve_connections(rate_per_s)

    stop_requested = Event()
    if parent_fd := os.environ.get("LOAD_PARENT_FD"):
        gevent.spawn(_listen_to_parent, int(parent_fd), stop_requested)

    runner = _start_runner(environment)
    gevent.spawn_later(DURATION_S, runner.quit)
    runner_ended = gevent.spawn(runner.greenlet.join)
    gevent.wait([stop_requested, runner_ended], count=1)

    runner.greenlet.kill()
    runner.user_greenlets.kill()
    open_requests.join()
    os._exit(0)  # A normal exit would take CPU from the next profile's start.


def _create_environment(user_classes: Sequence[type[PacedUser]], first_host: str) -> Environment:
    if not FURTHER_HOSTS:
        return Environment(user_classes=list(user_classes), host=first_host)

    # Each host gets its own subclass of each kind of user.
    subclasses = []
    for user_class in user_classes:
        for index, host in enumerate([first_host, *FURTHER_HOSTS]):
            subclasses.append(type(f"{user_class.__name__}{index}", (user_class,), {"host": host}))
    return Environment(user_classes=subclasses)


def _record_requests(profile: str, environment: Environment) -> None:
    """From now on, write a row for each request when it ends."""
    path = os.environ["LOAD_CSV"]
    to_stdout = path == "-"
    destination = sys.stdout.fileno() if to_stdout else path
    # The file stays open until the process exits.
    file = open(destination, "a", buffering=1, newline="", encoding="utf-8")  # noqa: SIM115, PTH123

    writer = csv.writer(file)
    if not to_stdout and Path(path).stat().st_size == 0:
        writer.writerow(COLUMNS)

    @environment.events.request.add_listener
    def write_row(
        name: str,
        response_time: float,
        start_time: float,
        response: object = None,
        exception: object = None,
        **_: object,
    ) -> None:
        at_s = (
            time.monotonic() - response_time / 1000 - RUN_START_S
        )  # Locust counts in milliseconds.
        status = getattr(response, "status_code", 0) or ""
        error = f"{type(exception).__name__}: {exception}"[:200] if exception else ""
        latency_ms = f"{response_time:.2f}"
        writer.writerow(
            (f"{at_s:.3f}", f"{start_time:.3f}", profile, name, latency_ms, status, error)
        )


def _reserve_connections(rate_per_s: float) -> int | None:
    """Raise the limit on open files, so that all requests can be waiting for their time-out.

    Return how many connections may then be open at once, or None if there is no limit.
    """
    soft_limit, hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)
    if soft_limit == resource.RLIM_INFINITY:
        return None

    needed = math.ceil(rate_per_s * (TIMEOUT_S + USER_PERIOD_S)) + SPARE_FILES
    allowed = max(soft_limit, needed)
    if hard_limit != resource.RLIM_INFINITY and hard_limit < needed:
        allowed = hard_limit
        sys.stderr.write(
            f"requests that time out need {needed} open files, but only {hard_limit} are allowed: "
            "raise `ulimit -Hn`\n"
        )

    resource.setrlimit(resource.RLIMIT_NOFILE, (allowed, hard_limit))
    return allowed - SPARE_FILES


def _listen_to_parent(parent_fd: int, stop_requested: Event) -> None:
    while tp_read(parent_fd, 1):
        stop_requested.set()
    os._exit(PARENT_GONE_EXIT_CODE)  # The pipe has closed.


def _start_runner(environment: Environment) -> runners.Runner:
    # By default, the master drops a worker after 3 s of silence, which a busy node can exceed.
    runners.HEARTBEAT_LIVENESS = 60

    if ROLE == "worker":  # The master tells a worker which users to start.
        return environment.create_worker_runner(MASTER_HOST, MASTER_PORT)

    if ROLE == "master":
        runner = environment.create_master_runner(MASTER_HOST, MASTER_PORT)
        while len(runner.clients.ready) < WORKERS:
            gevent.sleep(0.1)
    else:
        runner = environment.create_local_runner()

    user_count = sum(user.fixed_count for user in environment.user_classes)
    runner.start(user_count, spawn_rate=user_count)
    return runner
