"""Accounts for every log line of an experiment.

Each line has its pod's name and a sequence number, so a missing line is noticed. The pod's *tally*
says how many lines were written, and the *arrivals* say which of them are in Kafka. `arrivals.seen`
has a byte for each number, which is 1 if that line has arrived; index 0 is unused and always 1:

    written = delivered + backlog + dropped + gone_with_pod + unaccounted + filtered
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import pairwise

from lab.logs.arrivals import LineArrivals
from lab.logs.filtering import Baseline
from lab.logs.tally import Tally

FILTER_GAPS_MIN = 5
"""A filter leaves gaps all the time. Fewer gaps than this are losses."""


@dataclass(slots=True)
class LineCounts:
    """Says where the log lines went.

    Args:
        written: the lines that the app wrote, also those that it was killed too early to count.
        delivered: the distinct lines in the topic.
        backlog: the lines of running pods that may still arrive.
        dropped: the lines of running pods that the shipper skipped: only later lines arrived.
        gone_with_pod: the undelivered lines of deleted pods.
        unaccounted: the lines that are not in the topic although a tally says that Kafka
            acknowledged them, which is a defect.
        duplicates: the lines that were delivered again. They are not part of the sum.
        filtered: an estimate of the lines that the shipper leaves out on purpose, as by sampling.
    """

    written: int = 0
    delivered: int = 0
    backlog: int = 0
    dropped: int = 0
    gone_with_pod: int = 0
    unaccounted: int = 0
    duplicates: int = 0
    filtered: int = 0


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
        seen = arrivals.seen.get(pod, bytearray(b"\1"))

        written = max(tally.written_lines if tally else 0, arrivals.highest_number(pod))
        acknowledged = min(tally.shipped_lines, written) if tally and acks else 0
        unaccounted = acknowledged - seen.count(1, 1, acknowledged + 1)
        total.written += written
        total.delivered += arrivals.distinct[pod]
        total.unaccounted += unaccounted

        missing = written - arrivals.distinct[pod] - unaccounted
        if pod in running:
            dropped = seen.count(0, acknowledged + 1) if settled else 0
            total.dropped += dropped
            total.backlog += missing - dropped
        else:
            total.gone_with_pod += missing
    return total


def steady_baseline(arrivals: LineArrivals, written: Mapping[str, int]) -> Baseline:
    """Return what the shipper left out before the fault, from each pod's first arrived line on.

    `written` has the number of lines that each pod had written by then.
    """
    spans = []
    for pod, seen in arrivals.seen.items():
        first_arrived = seen.find(1, 1)
        if first_arrived > 0:
            spans.append(seen[first_arrived : written.get(pod, 0) + 1])

    # A gap ends where an arrived line (1) follows a missing one (0).
    gaps = sum(span.count(b"\0\1") for span in spans)
    if gaps < FILTER_GAPS_MIN:
        return Baseline()
    return Baseline(written=sum(map(len, spans)), missing=sum(span.count(0) for span in spans))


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


def missing_periods(
    arrivals: LineArrivals, checkpoints: Sequence[tuple[float, Mapping[str, int]]], now_s: float
) -> list[list[float]]:
    """Return the periods in which the missing lines were written.

    `[[30.0, 24.0, 0.5]]` means that half of the lines from 30 s to 24 s before now are missing.
    Adjacent periods with the same share are merged.
    """
    periods: list[list[float]] = []
    for (begin_s, before), (end_s, after) in pairwise(checkpoints):
        written = arrived = 0
        for pod, last in after.items():
            first = before.get(pod, 0) + 1
            written += last + 1 - first
            arrived += arrivals.seen.get(pod, bytearray()).count(1, first, last + 1)

        missing = written - arrived
        if written <= 0 or not missing:
            continue

        begin_ago_s = round(now_s - begin_s, 1)
        end_ago_s = round(now_s - end_s, 1)
        share = max(0.1, round(missing / written, 1))  # A small loss must not be rounded to 0.
        if periods and periods[-1][1:] == [begin_ago_s, share]:
            periods[-1][1] = end_ago_s
        else:
            periods.append([begin_ago_s, end_ago_s, share])
    return periods
