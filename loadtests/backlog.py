"""Makes the app write `LOAD_BACKLOG_LINES` extra log lines, evenly within `LOAD_DURATION_S`.

In this way, a short pause of Kafka leaves the backlog of a long outage. The total must be exact, so
each request asks for lines that are due by now, which makes up for slow and failed requests. For
example, if 500 of 1,000 lines are due and 480 were asked for, it requests `/log?lines=20`.

If only some nodes are to get the backlog, `LOAD_BACKLOG_NODES` has the share of the app's pods that
each of them runs, as JSON. These nodes get equally many lines. A request cannot choose its pod, so
it names an amount for each node, as in `/log?lines=0&worker2=20&worker3=18`, and the answer says
which node has written its amount.
"""

import json
import math
import os
import time
from dataclasses import dataclass
from functools import cache
from urllib.parse import urlencode

from locust import task
from shared import DURATION_S, HOST_COUNT, PacedUser, run, users_for

LINES = int(os.environ["LOAD_BACKLOG_LINES"])
POD_SHARE_BY_NODE: dict[str, float] = json.loads(os.environ.get("LOAD_BACKLOG_NODES", "{}"))

# The lines are spread over many small requests, so that all pods get about the same number. The
# `cascade` experiment writes for 42 s at the highest rate, and a longer writing lowers the rate.
PLANNED_REQUESTS = 42 * 60
REQUESTS_PER_S_MAX = 60.0  # Locust then takes 0.16 of two slow cores, which the shippers need.
REQUESTS_PER_S_MIN = 10.0
REQUESTS_PER_S = min(REQUESTS_PER_S_MAX, max(REQUESTS_PER_S_MIN, PLANNED_REQUESTS / DURATION_S))

APP_LINES_EACH_MAX = 50_000
"""The app refuses a request for more lines (images/workload/app.py)."""
CATCH_UP_FACTOR = 3
"""A request asks for at most this many times the average, so that no pod gets all overdue lines."""

MARGIN_S = 4.0
"""The writing ends this early, to allow for this program's start and for repeated requests."""
WRITING_S = max(1.0, DURATION_S - MARGIN_S)
STARTED_S = time.monotonic()


@dataclass(slots=True)
class Quota:
    """Counts the lines of a group of pods, which gets `requests_per_s` of the requests."""

    lines: int
    requests_per_s: float
    lines_asked: int = 0

    def reserve_due_lines(self) -> int:
        """Return the lines for a request. They count at once, since others run while it waits."""
        progress = min(1.0, (time.monotonic() - STARTED_S) / WRITING_S)
        lines_due = math.ceil(self.lines * progress) - self.lines_asked

        # Pods of one group can get their requests right after each other. If the first took all
        # due lines, the second would never get any.
        average = math.ceil(self.lines / (self.requests_per_s * WRITING_S))
        catch_up = math.ceil(CATCH_UP_FACTOR * self.lines / (self.requests_per_s * DURATION_S))
        lines = catch_up if lines_due > catch_up else min(lines_due, average)

        lines = min(lines, APP_LINES_EACH_MAX)
        self.lines_asked += lines
        return lines


ANY_POD = "lines"
"""The app reads this parameter if the request has none with the name of its node."""
QUOTA_BY_NODE = {
    node: Quota(math.ceil(LINES / len(POD_SHARE_BY_NODE)), share * HOST_COUNT * REQUESTS_PER_S)
    for node, share in POD_SHARE_BY_NODE.items()
}


@cache
def quotas_of(_host: str) -> dict[str, Quota]:
    """Return the quotas that the users of a host share, by their parameter in a request."""
    return QUOTA_BY_NODE or {ANY_POD: Quota(math.ceil(LINES / HOST_COUNT), REQUESTS_PER_S)}


class BacklogUser(PacedUser):
    """Asks for lines that are due and that no other user has asked for."""

    fixed_count = users_for(REQUESTS_PER_S)
    period_s = fixed_count / REQUESTS_PER_S

    @task
    def request_due_lines(self) -> None:
        quotas = quotas_of(self.host)
        asked = {name: quota.reserve_due_lines() for name, quota in quotas.items()}
        if not any(asked.values()):
            return

        response = self.client.get(f"/log?{urlencode({ANY_POD: 0, **asked})}", name="log")
        if response.status_code == 200:
            asked.pop(response.json()["node"] if QUOTA_BY_NODE else ANY_POD, None)
        for name, unwritten_lines in asked.items():
            quotas[name].lines_asked -= unwritten_lines


run("backlog", BacklogUser)
