"""Makes the app write `LOAD_BACKLOG_LINES` extra log lines, evenly within `LOAD_DURATION_S`.

In this way, a short pause of Kafka leaves the backlog of a long outage. The total must be exact, so
each request asks for all lines that are due by now, which makes up for slow and failed requests.
For example, if 500 of 1,000 lines are due and 480 were asked for, it requests `/log?lines=20`.
"""

import math
import os
import time

from locust import task
from locust.exception import StopUser
from shared import DURATION_S, HOST_COUNT, PacedUser, run, users_for

LINES_PER_HOST = math.ceil(int(os.environ["LOAD_BACKLOG_LINES"]) / HOST_COUNT)

# The lines are spread over many small requests, so that all pods get about the same number. The
# `cascade` experiment writes for 42 s at the highest rate, and a longer writing lowers the rate.
PLANNED_REQUESTS = 42 * 60
REQUESTS_PER_S_MAX = 60.0  # Locust then takes 0.16 of two slow cores, which the shippers need.
REQUESTS_PER_S_MIN = 10.0
REQUESTS_PER_S = min(REQUESTS_PER_S_MAX, max(REQUESTS_PER_S_MIN, PLANNED_REQUESTS / DURATION_S))

APP_LINES_EACH_MAX = 50_000
"""The app refuses a request for more lines (images/workload/app.py)."""
CATCH_UP_LINES_MAX = math.ceil(3 * LINES_PER_HOST / (REQUESTS_PER_S * DURATION_S))
"""A request asks for at most three times the average, so that no pod gets all overdue lines."""

MARGIN_S = 4.0
"""The writing ends this early, to allow for this program's start and for repeated requests."""
WRITING_S = max(1.0, DURATION_S - MARGIN_S)
STARTED_S = time.monotonic()


class BacklogUser(PacedUser):
    """Asks for the lines that are due and that no other user of the same host has asked for."""

    fixed_count = users_for(REQUESTS_PER_S)
    period_s = fixed_count / REQUESTS_PER_S
    lines_asked = 0

    @task
    def request_due_lines(self) -> None:
        # Each host has a class of its own, whose users share the count.
        host_users = type(self)
        if host_users.lines_asked >= LINES_PER_HOST:
            raise StopUser

        progress = min(1.0, (time.monotonic() - STARTED_S) / WRITING_S)
        lines_due = math.ceil(LINES_PER_HOST * progress) - host_users.lines_asked
        lines = min(lines_due, APP_LINES_EACH_MAX, CATCH_UP_LINES_MAX)
        if not lines:
            return

        # The lines are counted before the request, because other users run while it waits.
        host_users.lines_asked += lines
        response = self.client.get(f"/log?lines={lines}", name="log")
        if response.status_code != 200:
            host_users.lines_asked -= lines


run("backlog", BacklogUser)
