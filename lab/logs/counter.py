"""Waits for the shippers at the end of a run, and counts where the log lines went."""

from collections.abc import Callable, Collection, Mapping
from dataclasses import asdict, fields
from typing import Any

from lab.core.clock import Clock
from lab.logs.accounting import LineCounts, account_for_lines, missing_periods, steady_baseline, without_filtered
from lab.logs.arrivals import LineArrivals, TopicFollower
from lab.logs.table import TOPIC
from lab.logs.tally import Tally

READ_TIMEOUT_S = 120.0
"""Reading a million lines takes 2 s, but much longer from a CPU-capped broker on a busy machine."""
SETTLE_S = 60.0
"""Missing lines count as dropped if no gap has opened or closed for this long. The Collector's longest retry interval is 45 s."""
LATE_LINES_WAIT_S = 150.0
"""This is also the default of `workload.late_lines_s`."""
IN_FLIGHT_S, IN_FLIGHT_LINES = 5.0, 1000
"""A logger with a tally gets 5 s for at most 1,000 lines that were written just before the count. A flood's backlog is not waited for."""


def count_acknowledged(topics: TopicFollower, tallies: Mapping[str, Tally], running: Collection[str], clock: Clock) -> dict[str, Any]:
    """Return the fields of the `accounting` event for a logger that keeps a tally.

    Raises:
        Unavailable: the topic cannot be read.
    """
    deadline_s = clock.now_s() + IN_FLIGHT_S
    (arrivals,) = topics.arrivals.values()
    _expect_pods(topics, tallies, running)
    while True:
        topics.poll(READ_TIMEOUT_S)
        lines = account_for_lines(tallies, arrivals, running, acks=True, settled=False)
        if not 0 < lines.backlog <= IN_FLIGHT_LINES or clock.now_s() >= deadline_s:
            return asdict(lines)
        clock.sleep(0.5)


def count_arrived(
    topics: TopicFollower,
    tallies: Mapping[str, Tally],
    list_running: Callable[[], Collection[str]],
    clock: Clock,
    steady_s: float = 0.0,
    wait_s: float = LATE_LINES_WAIT_S,
) -> dict[str, Any]:
    """Wait for late lines, and return the fields of the `accounting` event: the sums, the time waited, and a row for each shipper.

    A shipper is stuck if lines of running pods never arrived, and it has sent nothing new for `SETTLE_S`. `unsent_at_pod_end`
    is the part of `gone_with_pod` that the shipper had not already skipped.

    Args:
        topics: has followed the run.
        tallies: has the final tally of each pod.
        list_running: names the pods that exist and are not being deleted. The lines of other pods are not waited for.
        clock: for the wait.
        steady_s: the length of the steady phase, whose lines show what a shipper leaves out without a fault.
        wait_s: how long to wait while lines are missing. The wait is up to twice as long while they are still coming.

    Raises:
        Unavailable: a topic cannot be read.
    """
    begun_s = clock.now_s()
    _expect_pods(topics, tallies, list_running())
    # The fault can also cost the last lines before it, which the shipper still holds.
    steady = [written for at_s, written in topics.checkpoints if at_s - topics.checkpoints[0][0] <= steady_s * 2 / 3] or [{}]
    while True:
        topics.poll(READ_TIMEOUT_S)
        now_s, running, counts, unsent, done = clock.now_s(), list_running(), {}, {}, True
        for shipper in topics.shippers:
            arrivals = topics.arrivals[shipper.name]
            settled = now_s - arrivals.gaps_changed_s >= SETTLE_S
            lines = account_for_lines(tallies, arrivals, running, acks=shipper.topic == TOPIC, settled=settled)
            counts[shipper.name] = lines = without_filtered(lines, steady_baseline(arrivals, steady[-1]))
            skipped = sum(seen.count(0) for pod, seen in arrivals.seen.items() if pod not in running) if settled else 0
            unsent[shipper.name] = max(0, lines.gone_with_pod - skipped)
            done &= not (lines.backlog or lines.dropped) or (now_s - begun_s >= wait_s and _is_silent(arrivals, now_s))
        if done or now_s - begun_s >= max(2 * wait_s, SETTLE_S):
            break
        clock.sleep(1.0)
    rows = [
        {
            "shipper": name,
            **asdict(lines),
            "unsent_at_pod_end": unsent[name],
            "stuck": bool(lines.backlog) and _is_silent(topics.arrivals[name], now_s),
            "missing_periods": missing_periods(topics.arrivals[name], topics.checkpoints, now_s),
        }
        for name, lines in counts.items()
    ]
    sums = {field.name: sum(getattr(lines, field.name) for lines in counts.values()) for field in fields(LineCounts)}
    return {**sums, "waited_s": round(now_s - begun_s, 1), "shippers": rows}


def _expect_pods(topics: TopicFollower, tallies: Mapping[str, Tally], running: Collection[str]) -> None:
    topics.expect(dict.fromkeys(running, 0) | {pod: tally.written_lines for pod, tally in tallies.items()})


def _is_silent(arrivals: LineArrivals, now_s: float) -> bool:
    return now_s - arrivals.arrived_s >= SETTLE_S
