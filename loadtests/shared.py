"""Provides what both load profiles share: settings from the environment, Locust users, and the request log.

Locust rounds its percentiles to two digits, so each request is written to a CSV file, and percentiles are computed from that.

    LOAD_CSV            file to which each request is appended; - for standard output
    LOAD_REQUESTS       page requests per second over all pods
    LOAD_LINES          log lines per second over all pods (flood)
    LOAD_LINES_EACH     log lines per request (flood)
    LOAD_DURATION_S     seconds to run
    LOAD_ZERO_S         monotonic clock at the start of the run; `at_s` counts from there
    LOAD_FURTHER_HOSTS  URLs of further clusters, separated by spaces; each host gets an equal share of the load
    LOAD_PARENT_FD      file descriptor of a pipe held by the parent; when it closes, the parent is gone, and this process exits.
                        Any input on it ends the sending, and the process exits once the open requests are recorded.

In pods, Locust runs as a master and workers:

    LOAD_ROLE           master or worker
    LOAD_MASTER         address of the master
    LOAD_WORKERS        number of workers
    LOAD_ZERO_EPOCH_S   instead of LOAD_ZERO_S: wall clock at the start of the run
"""

import csv
import math
import os
import resource
import sys
import time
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

# The client sends a request with one of these methods again if its connection is closed or reset
# before the answer. The next try can reach another pod, which would hide the failed request.
geventhttpclient.client.IDEMPOTENT_METHODS = frozenset()

FURTHER_HOSTS = os.environ.get("LOAD_FURTHER_HOSTS", "").split()
REQUESTS_PER_S = float(os.environ.get("LOAD_REQUESTS", "10")) / (1 + len(FURTHER_HOSTS))
LINES_PER_S = float(os.environ.get("LOAD_LINES", "0")) / (1 + len(FURTHER_HOSTS))
"""Both rates are per host."""
LINES_EACH = int(os.environ.get("LOAD_LINES_EACH", "200"))
"""Larger bursts would load the pods unevenly, and smaller ones would cost more CPU."""
DURATION_S = float(os.environ.get("LOAD_DURATION_S", "60"))
SINCE_ZERO_S = time.time() - float(os.environ.get("LOAD_ZERO_EPOCH_S") or time.time())
ZERO_S = float(os.environ.get("LOAD_ZERO_S") or time.monotonic() - SINCE_ZERO_S)
ROLE = os.environ.get("LOAD_ROLE", "")
WORKERS = int(os.environ.get("LOAD_WORKERS", "1"))
MASTER = os.environ.get("LOAD_MASTER", ""), int(os.environ.get("LOAD_PORT", "5557"))

USER_PERIOD_S = 2.0
"""Each user sends a request at about this interval. After a shorter stall of this process, the users make up for all missed requests."""
TIMEOUT_S = 10.0
"""A real user would wait about this long."""
USERS_MAX = 400
"""This limits a worker's memory to 20 MB. The limit is reached at 200 requests a second."""
COLUMNS = ("at_s", "epoch_s", "profile", "name", "latency_ms", "status", "error")
SPARE_FILES = 64
"""Python, gevent and ZeroMQ keep about 20 files open."""

open_requests = Group()
open_requests_max = math.inf
"""This is set from the limit on open files."""


def users_for(rate_per_s: float) -> int:
    """Return the number of users that share `rate_per_s`; 0 if the rate is 0."""
    return min(USERS_MAX * WORKERS, max(2, round(rate_per_s * USER_PERIOD_S))) if rate_per_s > 0 else 0


class Paced(FastHttpUser):
    """A Paced user sends requests at fixed times, each on a new connection, so that the NodePort spreads them over the pods."""

    abstract = True
    connection_timeout = TIMEOUT_S
    network_timeout = TIMEOUT_S
    default_headers = {"Connection": "close"}  # noqa: RUF012 (as Locust has it)
    period_s = 1.0
    started = 0

    def __init__(self, environment: Environment) -> None:
        # A request must never wait for a connection of the pool.
        self.concurrency = max(self.concurrency, math.ceil(TIMEOUT_S / self.period_s) + 2)
        super().__init__(environment)

    def send(self, path: str, name: str) -> None:
        """Send a request without waiting for its answer.

        If no file is left for a connection, the request is skipped, because its error would count against the app.
        """
        if len(open_requests) < open_requests_max:
            open_requests.spawn(self._request, path, name)

    def _request(self, path: str, name: str) -> None:
        with gevent.Timeout(TIMEOUT_S):  # The client's own time-outs apply to each step, and not to the name lookup.
            self.client.get(path, name=name)

    def on_start(self) -> None:
        """Take this user's own moment in each period, so that the requests of all users, on all workers, are evenly spaced."""
        number = type(self).started * WORKERS + self.environment.runner.worker_index
        type(self).started += 1
        self._first_s = ZERO_S + number / self.fixed_count * self.period_s
        self._sent_s = time.monotonic()
        gevent.sleep(self.wait_time())

    def wait_time(self) -> float:
        """Return the time until this user's next moment. If that has passed, the next request follows at once."""
        now_s = time.monotonic()
        periods = math.floor((self._sent_s - self._first_s) / self.period_s + 1e-6) + 1
        self._sent_s = max(now_s, self._first_s + periods * self.period_s)
        return self._sent_s - now_s


class PageUser(Paced):
    """A PageUser requests the app's page."""

    fixed_count = users_for(REQUESTS_PER_S)
    period_s = fixed_count / REQUESTS_PER_S

    @task
    def page(self) -> None:
        """Request one page, for which the app logs a few lines."""
        self.send("/", "page")


def run(profile: str, *users: type[Paced]) -> None:
    """Start all users at once, and stop after `LOAD_DURATION_S` or at the parent's request.

    This avoids Locust's own command, which would also read the user's locust.conf, pyproject.toml and LOCUST_* variables.
    """
    if FURTHER_HOSTS:
        hosts = list(enumerate([sys.argv[1], *FURTHER_HOSTS]))
        users = tuple(type(f"{user.__name__}{index}", (user,), {"host": host}) for user in users for index, host in hosts)
    environment = Environment(user_classes=list(users), host=None if FURTHER_HOSTS else sys.argv[1])
    _record_requests(profile, environment)
    _raise_open_file_limit(sum(user.fixed_count / user.period_s for user in users))
    stopped = Event()
    if parent_fd := os.environ.get("LOAD_PARENT_FD"):
        gevent.spawn(_follow_the_parent, int(parent_fd), stopped)
    runners.HEARTBEAT_LIVENESS = 60  # The default drops a worker after 3 s, which a busy node can exceed.
    if ROLE == "worker":
        runner = environment.create_worker_runner(*MASTER)
    else:
        runner = environment.create_master_runner(*MASTER) if ROLE else environment.create_local_runner()
        while ROLE and len(runner.clients.ready) < WORKERS:
            gevent.sleep(0.1)
        count = sum(user.fixed_count for user in users)
        runner.start(count, spawn_rate=count)
    gevent.spawn_later(DURATION_S, runner.quit)
    gevent.wait([stopped, gevent.spawn(runner.greenlet.join)], count=1)
    runner.greenlet.kill()
    runner.user_greenlets.kill()
    open_requests.join()
    os._exit(0)  # A normal exit would take CPU from the next profile's start.


def _raise_open_file_limit(rate_per_s: float) -> None:
    """Allow a connection for each request of one time-out, as far as the hard limit permits."""
    global open_requests_max  # noqa: PLW0603
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if soft == resource.RLIM_INFINITY:
        return
    needed = math.ceil(rate_per_s * (TIMEOUT_S + USER_PERIOD_S)) + SPARE_FILES
    allowed = max(soft, needed)
    if hard != resource.RLIM_INFINITY and hard < needed:
        allowed = hard
        sys.stderr.write(f"requests that time out need {needed} open files, but only {hard} are allowed: raise `ulimit -Hn`\n")
    resource.setrlimit(resource.RLIMIT_NOFILE, (allowed, hard))
    open_requests_max = allowed - SPARE_FILES


def _record_requests(profile: str, environment: Environment) -> None:
    """Record each request from now on."""
    place = os.environ["LOAD_CSV"]
    file = open(1 if place == "-" else place, "a", buffering=1, newline="", encoding="utf-8")  # noqa: SIM115, PTH123 (until the end)
    writer = csv.writer(file)
    if place != "-" and Path(place).stat().st_size == 0:
        writer.writerow(COLUMNS)

    @environment.events.request.add_listener
    def write(name: str, response_time: float, start_time: float, response: object = None, exception: object = None, **_: object) -> None:
        at_s = time.monotonic() - response_time / 1000 - ZERO_S
        status = getattr(response, "status_code", 0) or ""
        error = f"{type(exception).__name__}: {exception}"[:200] if exception else ""
        writer.writerow((f"{at_s:.3f}", f"{start_time:.3f}", profile, name, f"{response_time:.2f}", status, error))


def _follow_the_parent(parent_fd: int, stopped: Event) -> None:
    while tp_read(parent_fd, 1):
        stopped.set()
    os._exit(3)
