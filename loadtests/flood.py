"""Runs the flood profile: the page requests of the steady profile, and a synthetic log burst.

The burst consists of requests that each make a pod log `LOAD_LINES_EACH` lines at once. Together
they ask for `LOAD_LINES` lines a second.
"""

from locust import task
from shared import LINES_EACH, LINES_PER_S, PacedUser, PageUser, run, users_for

BURST_REQUESTS_PER_S = LINES_PER_S / LINES_EACH


class LogBurstUser(PacedUser):
    """Sends the requests of the log burst."""

    fixed_count = users_for(BURST_REQUESTS_PER_S)
    # Without a burst there are no such users, and the period only has to avoid a division by 0.
    period_s = fixed_count / BURST_REQUESTS_PER_S if fixed_count else 1.0

    @task
    def request_lines(self) -> None:
        self.send(f"/log?lines={LINES_EACH}", "log")


if LogBurstUser.fixed_count:
    run("flood", PageUser, LogBurstUser)
else:
    run("flood", PageUser)
