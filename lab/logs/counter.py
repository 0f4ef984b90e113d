"""Waits for the shippers at the end of an experiment's run, and counts where the log lines went.

The result becomes the run's `accounting` event. A pod's *tally* counts the lines that it wrote.
The lab's own logger adds what Kafka has acknowledged, so it needs hardly any wait. Any other
shipper is waited for until its lines have arrived or it has fallen silent.
"""

from collections.abc import Callable, Collection, Mapping
from dataclasses import asdict, dataclass, fields
from typing import Any

from lab.core.clock import Clock
from lab.logs.accounting import (
    LineCounts,
    account_for_lines,
    missing_periods,
    steady_baseline,
    without_filtered,
)
from lab.logs.follower import TopicFollower
from lab.logs.table import TOPIC, Shipper
from lab.logs.tally import Tally

READ_TIMEOUT_S = 120.0
"""Reading a million lines takes 2 s, but much longer from a CPU-capped broker on a busy machine."""
SETTLE_S = 60.0
"""Missing lines count as dropped if no gap has opened or closed for this long. The Collector's
longest retry interval is 45 s."""
LATE_LINES_WAIT_S = 150.0
"""Missing lines are awaited this long, unless an experiment sets `workload.late_lines_s`."""
IN_FLIGHT_S = 5.0
"""The lab's own logger gets this long for the lines that were written just before the count."""
IN_FLIGHT_LINES = 1000
"""More missing lines than this are a real backlog, which is not waited for."""


@dataclass(frozen=True, slots=True)
class _ShipperCount:
    name: str
    lines: LineCounts
    unsent_at_pod_end: int  # Lines that the shipper had not reached when their pod was deleted.
    is_silent: bool  # No new line has arrived for `SETTLE_S`.

    @property
    def is_incomplete(self) -> bool:
        return bool(self.lines.backlog or self.lines.dropped)


def count_acknowledged(
    topics: TopicFollower, tallies: Mapping[str, Tally], running: Collection[str], clock: Clock
) -> dict[str, Any]:
    """Wait briefly for the lab's own logger, and return the fields of the `accounting` event.

    Raises:
        Unavailable: the topic cannot be read.
    """
    deadline_s = clock.now_s() + IN_FLIGHT_S
    (arrivals,) = topics.arrivals.values()  # The logger must be the run's only shipper.
    _expect_pods(topics, tallies, running)

    while True:
        topics.poll(READ_TIMEOUT_S)
        lines = account_for_lines(tallies, arrivals, running, acks=True, settled=False)
        has_lines_in_flight = 0 < lines.backlog <= IN_FLIGHT_LINES
        if not has_lines_in_flight or clock.now_s() >= deadline_s:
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
    """Wait for late lines, and return the fields of the `accounting` event.

    The fields are the sums, the time waited, and a row for each shipper. A shipper is stuck if
    lines of running pods never arrived, and it has sent nothing new for `SETTLE_S`.

    Args:
        topics: the follower that has read the shippers' topics during the run.
        tallies: the final tally of each pod.
        list_running: names the pods that are not being deleted. Only their lines are waited for.
        clock: for the wait.
        steady_s: the time before the fault, which shows what the shipper leaves out on purpose.
        wait_s: how long to wait for missing lines; up to twice as long while they are still coming.

    Raises:
        Unavailable: a topic cannot be read.
    """
    begun_s = clock.now_s()
    _expect_pods(topics, tallies, list_running())
    steady_written = _written_while_steady(topics, steady_s)

    while True:
        topics.poll(READ_TIMEOUT_S)
        now_s = clock.now_s()
        waited_s = now_s - begun_s
        running = list_running()
        counts = [
            _count_shipper(shipper, topics, tallies, running, steady_written, now_s)
            for shipper in topics.shippers
        ]
        if _is_wait_over(counts, waited_s, wait_s):
            break
        clock.sleep(1.0)

    rows = [_shipper_row(topics, count, now_s) for count in counts]
    sums = {}
    for field in fields(LineCounts):
        sums[field.name] = sum(row[field.name] for row in rows)
    return {**sums, "waited_s": round(waited_s, 1), "shippers": rows}


def _written_while_steady(topics: TopicFollower, steady_s: float) -> Mapping[str, int]:
    """Return the lines that each pod had written after two thirds of the time before the fault.

    The last third is left out, because the fault can cost the lines that the shipper still holds.
    """
    if not topics.checkpoints:
        return {}

    start_s, _ = topics.checkpoints[0]
    early = [written for at_s, written in topics.checkpoints if at_s - start_s <= steady_s * 2 / 3]
    return early[-1] if early else {}


def _count_shipper(
    shipper: Shipper,
    topics: TopicFollower,
    tallies: Mapping[str, Tally],
    running: Collection[str],
    steady_written: Mapping[str, int],
    now_s: float,
) -> _ShipperCount:
    arrivals = topics.arrivals[shipper.name]
    is_first_shipper = shipper.topic == TOPIC  # Only its acknowledgements can be in the tallies.
    gaps_are_final = now_s - arrivals.gaps_changed_s >= SETTLE_S
    lines = account_for_lines(
        tallies, arrivals, running, acks=is_first_shipper, settled=gaps_are_final
    )
    lines = without_filtered(lines, steady_baseline(arrivals, steady_written))

    # If a deleted pod wrote 5 lines, of which 1 and 3 arrived, then 2 was skipped, and 4 and 5
    # were still unsent.
    deleted_pods = [pod for pod in arrivals.seen if pod not in running]
    skipped = sum(map(arrivals.count_skipped, deleted_pods)) if gaps_are_final else 0
    unsent = max(0, lines.gone_with_pod - skipped)

    is_silent = now_s - arrivals.arrived_s >= SETTLE_S
    return _ShipperCount(shipper.name, lines, unsent, is_silent)


def _is_wait_over(counts: list[_ShipperCount], waited_s: float, wait_s: float) -> bool:
    incomplete = [count for count in counts if count.is_incomplete]
    if not incomplete:
        return True

    # A shipper that is still sending gets twice the time, and enough for its gaps to become final.
    hard_limit_s = max(2 * wait_s, SETTLE_S)
    are_all_silent = all(count.is_silent for count in incomplete)
    return waited_s >= (wait_s if are_all_silent else hard_limit_s)


def _shipper_row(topics: TopicFollower, count: _ShipperCount, now_s: float) -> dict[str, Any]:
    return {
        "shipper": count.name,
        **asdict(count.lines),
        "unsent_at_pod_end": count.unsent_at_pod_end,
        "stuck": bool(count.lines.backlog) and count.is_silent,
        "missing_periods": missing_periods(topics.arrivals[count.name], topics.checkpoints, now_s),
    }


def _expect_pods(
    topics: TopicFollower, tallies: Mapping[str, Tally], running: Collection[str]
) -> None:
    written = {pod: tally.written_lines for pod, tally in tallies.items()}
    topics.expect(dict.fromkeys(running, 0) | written)
