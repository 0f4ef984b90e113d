"""Accounts for every log line of an experiment.

Each line has its pod's name and a sequence number, so a missing line is noticed. The pod's *tally*
says how many lines were written, and the *arrivals* say which of them are in Kafka. The counts
always add up:

    written = delivered + backlog + dropped + gone_with_pod + unaccounted + filtered
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import astuple, dataclass, replace
from itertools import pairwise

from lab.logs.arrivals import ARRIVED, MISSING, LineArrivals
from lab.logs.filtering import Baseline
from lab.logs.tally import Tally

FILTER_GAPS_MIN = 5
"""A filter leaves gaps all the time. Fewer gaps than this are losses."""

Checkpoint = tuple[float, Mapping[str, int]]
"""A checkpoint is a time in seconds, and the number of lines that each pod had written by then."""


@dataclass(slots=True)
class LineCounts:
    """Says where the log lines went."""

    written: int = 0  # This includes lines that the app was killed too early to count.
    delivered: int = 0  # Distinct lines in the topic.
    backlog: int = 0  # Lines of running pods that may still arrive.
    dropped: int = 0  # Lost lines of running pods: later lines arrived, but these did not.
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
        settled: true once the gaps are final, so that they count as dropped and not as backlog.
    """
    total = LineCounts(duplicates=arrivals.duplicates)
    for pod in tallies.keys() | arrivals.seen.keys():
        tally = tallies.get(pod)

        # A killed app may not have counted its last lines, which can still have arrived.
        written = max(tally.written_lines if tally else 0, arrivals.highest_number(pod))
        acknowledged = min(tally.shipped_lines, written) if tally and acks else 0
        lost_after_ack = acknowledged - arrivals.count_between(pod, first=1, last=acknowledged)

        total.written += written
        total.delivered += arrivals.distinct[pod]
        total.unaccounted += lost_after_ack

        missing = written - arrivals.distinct[pod] - lost_after_ack
        if pod in running:
            dropped = arrivals.count_skipped(pod, after=acknowledged) if settled else 0
            total.dropped += dropped
            total.backlog += missing - dropped
        else:
            total.gone_with_pod += missing
    return total


def steady_baseline(arrivals: LineArrivals, line_count_by_pod: Mapping[str, int]) -> Baseline:
    """Measure the share of lines that the shipper left out on purpose before the fault.

    `line_count_by_pod` says how many lines each pod had written by then. Lines before a pod's first
    delivered line are ignored.
    """
    spans = []
    for pod, seen in arrivals.seen.items():
        # `seen[n]` is `ARRIVED` or `MISSING` for line n, and the lines are numbered from 1.
        first_arrived = seen.find(ARRIVED, 1)
        last_written = line_count_by_pod.get(pod, 0)
        if first_arrived != -1:
            spans.append(seen[first_arrived : last_written + 1])

    end_of_gap = bytes([MISSING, ARRIVED])
    if sum(span.count(end_of_gap) for span in spans) < FILTER_GAPS_MIN:
        return Baseline()

    missing = sum(span.count(MISSING) for span in spans)
    return Baseline(written=sum(map(len, spans)), missing=missing)


def without_filtered(lines: LineCounts, baseline: Baseline) -> LineCounts:
    """Move the missing lines that the baseline explains to `filtered`.

    The rest goes to `backlog` and `gone_with_pod` first, because only a line that neither explains
    is certainly dropped. Suppose that a sampler keeps half of 1,000 lines, with 400 dropped and a
    backlog of 300. Then 500 are filtered, 150 stay in the backlog, and 50 remain dropped.
    """
    missing = lines.dropped + lines.backlog + lines.gone_with_pod
    filtered = baseline.explained_of_total(lines.written, missing)
    if not filtered:
        return lines

    # Of the lines after the last one that arrived, the filter would have kept the usual share.
    kept_share = 1 - baseline.drop_share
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
    Adjacent periods with the same share are merged. The history stores these lists as they are.
    """
    periods: list[_LossyPeriod] = []
    for (begin_s, counts_before), (end_s, counts_after) in pairwise(checkpoints):
        share = _missing_share(arrivals, counts_before, counts_after)
        if not share:
            continue

        period = _LossyPeriod(round(now_s - begin_s, 1), round(now_s - end_s, 1), share)
        if periods and period.continues(periods[-1]):
            periods[-1].end_ago_s = period.end_ago_s
        else:
            periods.append(period)
    return [list(astuple(period)) for period in periods]


def _missing_share(
    arrivals: LineArrivals, counts_before: Mapping[str, int], counts_after: Mapping[str, int]
) -> float:
    """Return the missing share, in tenths, of the lines written between two checkpoints."""
    written = arrived = 0
    for pod, last in counts_after.items():
        previous = counts_before.get(pod, 0)
        written += last - previous
        arrived += arrivals.count_between(pod, first=previous + 1, last=last)

    missing = written - arrived
    if written <= 0 or not missing:
        return 0.0
    return max(0.1, round(missing / written, 1))  # A small loss must not be rounded to 0.
