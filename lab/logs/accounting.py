"""Accounts for every log line. Each line has its pod's name and a sequence number, so a missing line is noticed.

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
    """Holds numbers of log lines.

    Args:
        written: counts the lines that the app wrote, including delivered ones that a killed app did not count.
        delivered: counts the distinct lines in the topic.
        backlog: counts the lines of running pods that may still arrive.
        dropped: counts the lines of running pods that the shipper skipped: later lines arrived, and these did not follow.
        gone_with_pod: counts the undelivered lines of deleted pods.
        unaccounted: counts the lines that are not in the topic although a tally says that Kafka acknowledged them, which is a defect.
        duplicates: counts the lines that were delivered again. They are not part of the sum.
        filtered: counts the lines that the shipper also leaves out without a fault, as a sampler does. It is an estimate.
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
    tallies: Mapping[str, Tally], arrivals: LineArrivals, running: Collection[str], *, acks: bool, settled: bool
) -> LineCounts:
    """Account for one shipper's lines from all pods that have a tally or a line in the topic.

    Args:
        tallies: holds the tally of each pod. They must be read before the topic, so that it has every acknowledged line.
        arrivals: holds the lines in the shipper's topic.
        running: names the pods that still exist.
        acks: says that the acknowledged lines in the tallies are this shipper's.
        settled: says that the shipper no longer fills gaps, so that they count as dropped and not as backlog.
    """
    total = LineCounts(duplicates=arrivals.duplicates)
    for pod in tallies.keys() | arrivals.seen.keys():
        tally, seen = tallies.get(pod), arrivals.seen.get(pod, bytearray(b"\1"))
        written = max(tally.written_lines if tally else 0, arrivals.highest_number(pod))
        acknowledged = min(tally.shipped_lines, written) if tally and acks else 0
        unaccounted = acknowledged - seen.count(1, 1, acknowledged + 1)
        missing = written - arrivals.distinct[pod] - unaccounted
        total.written += written
        total.delivered += arrivals.distinct[pod]
        total.unaccounted += unaccounted
        if pod in running:
            dropped = seen.count(0, acknowledged + 1) if settled else 0
            total.dropped += dropped
            total.backlog += missing - dropped
        else:
            total.gone_with_pod += missing
    return total


def steady_baseline(arrivals: LineArrivals, written: Mapping[str, int]) -> Baseline:
    """Return what the shipper left out of the lines that each pod had written in the steady phase, from the first one that arrived."""
    spans = [seen[first : written.get(pod, 0) + 1] for pod, seen in arrivals.seen.items() if (first := seen.find(1, 1)) > 0]
    if sum(span.count(b"\0\1") for span in spans) < FILTER_GAPS_MIN:
        return Baseline()
    return Baseline(sum(map(len, spans)), sum(span.count(0) for span in spans))


def without_filtered(lines: LineCounts, baseline: Baseline) -> LineCounts:
    """Move the missing lines that the baseline explains to `filtered`."""
    missing = lines.dropped + lines.backlog + lines.gone_with_pod
    if not (filtered := baseline.filtered(lines.written, missing)):
        return lines
    left = missing - filtered
    filtered_share = baseline.missing / baseline.written
    # Of the lines after the last one that arrived, the filter would have kept the usual share.
    backlog = min(left, round(lines.backlog * (1 - filtered_share)))
    gone_with_pod = min(left - backlog, round(lines.gone_with_pod * (1 - filtered_share)))
    return replace(lines, filtered=filtered, backlog=backlog, gone_with_pod=gone_with_pod, dropped=left - backlog - gone_with_pod)


def missing_periods(arrivals: LineArrivals, checkpoints: Sequence[tuple[float, Mapping[str, int]]], now_s: float) -> list[list[float]]:
    """Return when the missing lines were written: the begin and end of each period in seconds before now, and its missing share."""
    periods: list[list[float]] = []
    for (begin_s, before), (end_s, after) in pairwise(checkpoints):
        spans = [(arrivals.seen.get(pod, bytearray()), before.get(pod, 0) + 1, last + 1) for pod, last in after.items()]
        written = sum(end - first for _, first, end in spans)
        if written <= 0 or not (missing := written - sum(seen.count(1, first, end) for seen, first, end in spans)):
            continue
        begin_ago_s, end_ago_s, share = round(now_s - begin_s, 1), round(now_s - end_s, 1), max(0.1, round(missing / written, 1))
        if periods and periods[-1][1:] == [begin_ago_s, share]:
            periods[-1][1] = end_ago_s
        else:
            periods.append([begin_ago_s, end_ago_s, share])
    return periods
