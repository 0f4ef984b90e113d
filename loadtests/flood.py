"""Runs the flood profile: the steady page requests, and a synthetic log burst of `LOAD_LINES` lines a second."""

from locust import task
from shared import LINES_EACH, LINES_PER_S, Paced, PageUser, run, users_for

BURSTS_PER_S = LINES_PER_S / LINES_EACH


class LogBurstUser(Paced):
    """A LogBurstUser sends requests that make a pod log many lines at once."""

    fixed_count = users_for(BURSTS_PER_S)
    period_s = fixed_count / BURSTS_PER_S if fixed_count else 1.0

    @task
    def log(self) -> None:
        """Request one burst of log lines."""
        self.send(f"/log?lines={LINES_EACH}", "log")


run("flood", PageUser, *([LogBurstUser] if LogBurstUser.fixed_count else []))
