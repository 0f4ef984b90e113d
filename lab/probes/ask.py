"""Keeps the released names that users' own probes import. New code uses `lab.probes.polling`."""

from lab.probes.polling import (
    FIRST_READING,
    Rate,
    SimpleProbe,
    latency,
    measured,
    missing,
    reason,
    timed,
)
from lab.probes.polling import Poller as Paced

__all__ = [
    "FIRST_READING",
    "Paced",
    "Rate",
    "SimpleProbe",
    "latency",
    "measured",
    "missing",
    "reason",
    "timed",
]
