"""Waits for the shippers at the end of a run, and counts where the log lines went."""

from collections.abc import Collection, Mapping
from dataclasses import asdict, fields
from typing import Any

from lab.core.clock import Clock
from lab.shippers.accounting import LineCounts, account_for_lines, missing_periods
from lab.shippers.arrivals import LineArrivals, TopicFollower
from lab.shippers.table import TOPIC
from lab.shippers.tally import Tally

READ_TIMEOUT_S = 120.0
"""Reading a million lines takes 2 s, but much longer from a CPU-capped broker on a busy machine."""
SETTLE_S = 60.0
"""Missing lines count as dropped if no gap has opened or closed for this long. The Collector's longest retry interval is 45 s."""
CATCH_UP_TIMEOUT_S = 150.0
"""After this time, the lines that are still missing count as backlog."""
IN_FLIGHT_S, IN_FLIGHT_LINES = 5.0, 1000
"""A logger with a tally gets 5 s for at most 1,000 lines that were written just before the count. A flood's backlog is not waited for."""


def count_acknowledged(topics: TopicFollower, tallies: Mapping[str, Tally], running: Collection[str], clock: Clock) -> dict[str, Any]:
    """Return the fields of the `accounting` event for a logger that keeps a tally.

    Raises:
        Unavailable: the topic cannot be read.
    """
    deadline_s = clock.now_s() + IN_FLIGHT_S
    (arrivals,) = topics.arrivals.values()
    while True:
        topics.poll(READ_TIMEOUT_S)
        lines = account_for_lines(tallies, arrivals, running, acks=True, settled=False)
        if not 0 < lines.backlog <= IN_FLIGHT_LINES or clock.now_s() >= deadline_s:
            return asdict(lines)
        clock.sleep(0.5)


def count_arrived(topics: TopicFollower, tallies: Mapping[str, Tally], running: Collection[str], clock: Clock) -> dict[str, Any]:
    """Wait until all shippers have caught up, and return the fields of the `accounting` event: the sums, and a row for each shipper.

    Raises:
        Unavailable: a topic cannot be read.
    """
    deadline_s = clock.now_s() + CATCH_UP_TIMEOUT_S
    pods_of_run = {*tallies, *running, *(pod for _, written in topics.checkpoints for pod in written)}
    while True:
        topics.poll(READ_TIMEOUT_S)
        now_s, counts, done = clock.now_s(), {}, True
        for shipper in topics.shippers:
            arrivals = topics.arrivals[shipper.name]
            if shipper.per_node:  # The kubelet keeps the logs of the previous run's pods for up to a minute, and a DaemonSet ships them.
                arrivals.forget_pods_except(pods_of_run)
            settled = now_s - arrivals.gaps_changed_s >= SETTLE_S
            counts[shipper.name] = account_for_lines(tallies, arrivals, running, acks=shipper.topic == TOPIC, settled=settled)
            done &= not counts[shipper.name].backlog or _is_stalled(arrivals, now_s)
        if done or now_s >= deadline_s:
            break
        clock.sleep(1.0)
    rows = [
        {"shipper": name, **asdict(lines), "missing_periods": missing_periods(topics.arrivals[name], topics.checkpoints, now_s)}
        for name, lines in counts.items()
    ]
    return {**{field.name: sum(getattr(lines, field.name) for lines in counts.values()) for field in fields(LineCounts)}, "shippers": rows}


def _is_stalled(arrivals: LineArrivals, now_s: float) -> bool:
    return now_s - arrivals.arrived_s >= SETTLE_S
