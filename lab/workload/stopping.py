"""Defines how the load programs are stopped, on this machine and in pods."""

from lab.core.requests import TIMEOUT_MS

STOP_SENDING = b"!"
"""On this input, Locust sends no more requests, and exits once the open ones have ended."""

DRAIN_TIMEOUT_S = TIMEOUT_MS / 1000 + 2.0
"""After `STOP_SENDING`, Locust may need this long: the time-out of a request, plus a margin."""

KILL_GRACE_S = 5.0
"""SIGKILL follows SIGTERM after this time. An idle machine needs 0.5 s, and waiting longer would
delay the removal of the run's faults."""
