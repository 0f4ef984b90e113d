"""Makes the pods write `LOAD_BACKLOG_LINES` extra log lines, at an even rate within `LOAD_DURATION_S`."""

import math
import os
import time

from locust import task
from locust.exception import StopUser
from shared import DURATION_S, FURTHER_HOSTS, Paced, run, users_for

LINES = math.ceil(int(os.environ["LOAD_BACKLOG_LINES"]) / (1 + len(FURTHER_HOSTS)))
"""This number is per host."""
REQUESTS = 2520
"""Each pod then gets many small requests, so that all get about the same number of lines. More would take CPU from the shippers."""
REQUESTS_PER_S = min(60.0, max(10.0, REQUESTS / DURATION_S))
LINES_EACH_MAX = 50_000
"""The app refuses more (images/workload/app.py)."""
MARGIN_S = 4.0
"""The writing ends this long before the deadline, which leaves time for this program's start and for repeating failed requests."""
BEGUN_S = time.monotonic()


class BacklogUser(Paced):
    """A BacklogUser asks for the lines that are due and that no other user has asked for, so slow and failed requests are made up for."""

    fixed_count = users_for(REQUESTS_PER_S)
    period_s = fixed_count / REQUESTS_PER_S
    asked = 0

    @task
    def log(self) -> None:
        """Request the lines that are due."""
        users = type(self)
        if users.asked >= LINES:
            raise StopUser
        due = math.ceil(LINES * min(1.0, (time.monotonic() - BEGUN_S) / max(1.0, DURATION_S - MARGIN_S)))
        # After a delay, no single pod gets all the lines that are overdue.
        lines = min(due - users.asked, LINES_EACH_MAX, math.ceil(3 * LINES / (REQUESTS_PER_S * DURATION_S)))
        users.asked += lines
        if lines and self.client.get(f"/log?lines={lines}", name="log").status_code != 200:
            users.asked -= lines


run("backlog", BacklogUser)
