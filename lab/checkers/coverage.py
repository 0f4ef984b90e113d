"""Checks that a run which claims that the whole platform held has also measured the load on it, and the state that its links rely on."""

from collections.abc import Iterator, Sequence

from lab.checkers.links.table import LINKS
from lab.checkers.pod_changes import ROLLING_UPDATE
from lab.checkers.result import LinkResult
from lab.checkers.run_times import RunTimes
from lab.checkers.sight import UNSEEN_S_MAX, describe_gaps
from lab.experiments.links import FIRST_PLATFORM_LINK
from lab.history.history import History

SUPPORTING_SERIES = ("pods_running", "pods_pending", "pods_terminating", "members_left", "consul_write_ms", "vault_sealed")
"""The links read these series besides their sources."""


def unknown_reasons(history: History, times: RunTimes, links: Sequence[LinkResult], hypothesis: Sequence[LinkResult]) -> list[str]:
    """Return a sentence for each series that had no value for long, outside the faults.

    If Kafka stops answering again, for example, the nodes are spared a part of the flood. This applies only if the hypothesis names all
    links of the platform, and they are quiet.
    """
    platform = [result for result in links if result.link >= FIRST_PLATFORM_LINK and result.status != "unmeasured"]
    if any(result.status != "quiet" or result not in hypothesis for result in platform):
        return []
    load_series = [name for link in LINKS.values() if link.number < FIRST_PLATFORM_LINK for name in link.sources]
    periods = [(begin_s, end_s) for begin_s, end_s in _periods_without_fault(history, times) if end_s - begin_s > UNSEEN_S_MAX]
    reasons = []
    for name in (*load_series, *SUPPORTING_SERIES):
        if answered := [point for point in history.samples(name) if point.value is not None]:
            gaps = next(filter(None, (describe_gaps(history, times, name, period, answered) for period in periods)), None)
            reasons += [f"{gaps}, so it is unknown whether the whole platform held"] if gaps else []
    return reasons


def _periods_without_fault(history: History, times: RunTimes) -> Iterator[tuple[float, float]]:
    """Yield the judged periods in which no fault was active. A rolling update is normal operation, and does not count."""
    begin_s, active = times.steady_end_s, set[str]()
    for event in times.judged_events(history, "fault"):
        if event["change"] == "injected" and event["fault"] != ROLLING_UPDATE:
            if not active:
                yield begin_s, event.at_s
            active.add(event["fault"])
        elif event["change"] == "healed" and event["fault"] in active:
            active.remove(event["fault"])
            begin_s = event.at_s
    if not active:
        yield begin_s, times.end_s
