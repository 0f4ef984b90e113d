"""Accounts for every log line of an experiment.

Each line has its pod's name and a sequence number, so a missing line is noticed. The pod's *tally*
says how many lines were written, and the *arrivals* say which of them are in Kafka. The counts
always add up:

    written = delivered + backlog + dropped + gone_with_pod + unaccounted + filtered
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import astuple, dataclass, replace
from itertools import pairwise

from lab.logs.arrivals import ARRIVED, MISSING, Checkpoint, LineArrivals
from lab.logs.filtering import Baseline
from lab.logs.tally import Tally

FILTER_GAPS_MIN = 5
"""A filter leaves gaps all the time. Fewer gaps than this are losses."""


@dataclass(slots=True)
class LineCounts:
    """Says where the log lines went."""

    written: int = 0  # This includes lines that the app was killed too early to count.
    delivered: int = 0  # Distinct lines in the topic.
    backlog: int = 0  # Lines of running pods that may still arrive.
    dropped: int = 0  # Lines of running pods that the shipper skipped: only later lines arrived.
    gone_with_pod: int = 0  # Undelivered lines of deleted pods.
    unaccounted: int = 0  # Acknowledged by Kafka but not in the topic, which is a defect.
    duplicates: int = 0  # Lines that were delivered again. They are not part of the sum.
    filtered: int = 0  # An estimate of the lines that the shipper drops on purpose, as by sampling.


def account_for_lines(
    tallies: Mapping[str, Tally],
    arrivals: LineArrivals,
    running: Collection[str],
    *,
    acks: bool,
    settled: bool,
) -> LineCounts:
    """Account for one shipper's lines from all pods that have a tally or a line in the topic.

    Args:
        tallies: the tally of each pod. Read them before the topic, so that the topic has every
            acknowledged line.
        arrivals: the lines in the shipper's topic.
        running: the pods that still exist.
        acks: whether the acknowledged lines in the tallies are this shipper's.
        settled: whether the shipper no longer fills gaps, so that they are dropped, not backlog.
    """
    total = LineCounts(duplicates=arrivals.duplicates)
    for pod in tallies.keys() | arrivals.seen.keys():
        tally = tallies.get(pod)
        written = max(tally.written_lines if tally else 0, arrivals.highest_number(pod))
        acknowledged = min(tally.shipped_lines, written) if tally and acks else 0
        unaccounted = acknowledged - arrivals.count_between(pod, first=1, last=acknowledged)

        total.written += written
        total.delivered += arrivals.distinct[pod]
        total.unaccounted += unaccounted

        missing = written - arrivals.distinct[pod] - unaccounted
        if pod in running:
            dropped = arrivals.count_skipped(pod, after=acknowledged) if settled else 0
            total.dropped += dropped
            total.backlog += missing - dropped
        else:
            total.gone_with_pod += missing
    return total


def steady_baseline(arrivals: LineArrivals, written: Mapping[str, int]) -> Baseline:
    """Measure the share of lines that the shipper left out on purpose before the fault.

    `written` has the number of lines that each pod had written by then. Lines before a pod's first
    delivered line are ignored.
    """
    spans = []
    for pod, seen in arrivals.seen.items():
        first_arrived = seen.find(ARRIVED, 1)
        if first_arrived > 0:
            spans.append(seen[first_arrived : written.get(pod, 0) + 1])

    end_of_gap = bytes([MISSING, ARRIVED])
    if sum(span.count(end_of_gap) for span in spans) < FILTER_GAPS_MIN:
        return Baseline()

    missing = sum(span.count(MISSING) for span in spans)
    return Baseline(written=sum(map(len, spans)), missing=missing)


def without_filtered(lines: LineCounts, baseline: Baseline) -> LineCounts:
    """Move the missing lines that the baseline explains to `filtered`."""
    missing = lines.dropped + lines.backlog + lines.gone_with_pod
    filtered = baseline.filtered(lines.written, missing)
    if not filtered:
        return lines

    # Of the lines after the last one that arrived, the filter would have kept the usual share.
    kept_share = 1 - baseline.missing / baseline.written
    unexplained = missing - filtered
    backlog = min(unexplained, round(lines.backlog * kept_share))
    gone_with_pod = min(unexplained - backlog, round(lines.gone_with_pod * kept_share))
    dropped = unexplained - backlog - gone_with_pod
    return replace(
        lines, filtered=filtered, backlog=backlog, gone_with_pod=gone_with_pod, dropped=dropped
    )


@dataclass(slots=True)
class _LossyPeriod:
    begin_ago_s: float
    end_ago_s: float
    missing_share: float

    def continues(self, earlier: "_LossyPeriod") -> bool:
        return self.begin_ago_s == earlier.end_ago_s and self.missing_share == earlier.missing_share


def missing_periods(
    arrivals: LineArrivals, checkpoints: Sequence[Checkpoint], now_s: float
) -> list[list[float]]:
    """Return the periods in which the missing lines were written.

    `[[30.0, 24.0, 0.5]]` means that half of the lines from 30 s to 24 s before now are missing.
    Adjacent periods with the same share are merged.
    """
    periods: list[_LossyPeriod] = []
    for (begin_s, written_before), (end_s, written_after) in pairwise(checkpoints):
        written = arrived = 0
        for pod, last in written_after.items():
            previous = written_before.get(pod, 0)
            written += last - previous
            arrived += arrivals.count_between(pod, first=previous + 1, last=last)

        missing = written - arrived
        if written <= 0 or not missing:
            continue

        share = max(0.1, round(missing / written, 1))  # A small loss must not be rounded to 0.
        period = _LossyPeriod(round(now_s - begin_s, 1), round(now_s - end_s, 1), share)
        if periods and period.continues(periods[-1]):
            periods[-1].end_ago_s = period.end_ago_s
        else:
            periods.append(period)
    return [list(astuple(period)) for period in periods]
