"""Checks that the lab measured what the verdict relies on. What was not measured never passes."""

from collections.abc import Iterator

from lab.checkers import blast_radius
from lab.checkers.consul_reads import port_closed_at_s
from lab.checkers.doubts.run import Run
from lab.checkers.incident_clock import IncidentClock
from lab.checkers.links import log_flood
from lab.checkers.links.table import LINKS
from lab.checkers.sight import UNSEEN_S_MAX, describe_gaps, is_required, stale_periods
from lab.experiments.links import FIRST_PLATFORM_LINK
from lab.faults.effects import Effect

SUPPORTING_SERIES = ("pods_running", "pods_pending", "pods_terminating", "members_left", "consul_write_ms", "vault_sealed")
"""The links read these series besides their sources."""


def lost_consul_port(run: Run) -> Iterator[str]:
    """The port of Consul's servers on this machine refused all connections until the end, so the load did not reach them either."""
    if (closed_s := port_closed_at_s(run.history)) is not None:
        problem = f"its port on this machine was closed at {IncidentClock.from_history(run.history).describe(closed_s)}"
        cause = "Docker's proxy for it has probably ended, as it does without enough open files"
        yield f"the lab lost its connection to Consul: {problem}, so {cause}; run `lab down`, then run again"


def lost_kubernetes(run: Run) -> Iterator[str]:
    """For 30 seconds the lab saw no node renew its lease, not even the control plane. The old leases then say nothing about the nodes."""
    if periods := [period for period in stale_periods(run.history) if run.times.is_judged(period[1])]:
        since_s = periods[0][0] - run.history.origin_s
        yield f"the lab lost sight of Kubernetes: from {since_s:.0f} s on it saw no node renew its lease, not even one without workload"


def unseen_blast_radius(run: Run) -> Iterator[str]:
    """In a run with several clusters, the pods' answers were not observed, or the pods got too few requests."""
    yield from blast_radius.unknown_reasons(run.history, run.times)


def unknown_limit(run: Run) -> Iterator[str]:
    """The series of a limit has gaps."""
    yield from (f"the limit {limit.name} is unknown: {limit.reason}" for limit in run.limits if limit.status == "unknown")


def unmeasured_hypothesis(run: Run) -> Iterator[str]:
    """The hypothesis names a link whose probe did not run, or none of its links was measured."""
    experiment = run.history.experiment
    unmeasured = [result for result in run.hypothesis if result.status == "unmeasured"]
    for result in unmeasured if run.answer == "held" else ():
        is_measurable = result.link in experiment.hypothesis_links and result.link not in experiment.unmeasured_links
        if is_measurable or len(unmeasured) == len(run.hypothesis):
            yield f"link {result.link} ({result.title}) is part of the hypothesis, but was not measured"


def unseen_platform(run: Run) -> Iterator[str]:
    """The hypothesis names links 3 to 10 and they stayed quiet, but a series on Kafka, the nodes, the pods or the services had no value
    for over 30 seconds outside the faults.

    If Kafka stops answering again, for example, the nodes are spared a part of the flood.
    """
    platform = [result for result in run.links if result.link >= FIRST_PLATFORM_LINK and result.status != "unmeasured"]
    if run.answer != "held" or any(result.status != "quiet" or result not in run.hypothesis for result in platform):
        return
    load_series = [name for link in LINKS.values() if link.number < FIRST_PLATFORM_LINK for name in link.sources]
    periods = [(begin_s, end_s) for begin_s, end_s in _periods_without_fault(run) if end_s - begin_s > UNSEEN_S_MAX]
    for name in (name for name in (*load_series, *SUPPORTING_SERIES) if is_required(run.history, name)):
        answered = [point for point in run.history.samples(name) if point.value is not None]
        gaps = (describe_gaps(run.history, run.times, name, period, answered) for period in periods)
        if gap := next(filter(None, gaps), None):
            yield f"{gap}, so it is unknown whether the whole platform held"


def _periods_without_fault(run: Run) -> Iterator[tuple[float, float]]:
    """Yield the judged periods in which no fault was active. An update of the pods is normal operation, and does not count."""
    begin_s = run.times.steady_end_s
    for fault in run.history.faults:
        if Effect.PODS_UPDATED not in fault.effects and run.times.is_judged(fault.injected_s):
            yield begin_s, fault.injected_s
            begin_s = max(begin_s, fault.healed_s)
    yield begin_s, run.times.end_s


def unseen_backlog(run: Run) -> Iterator[str]:
    """The backlog of logs must not keep growing, but was large and was watched for less than 15 seconds."""
    experiment = run.history.experiment
    is_needed = experiment.workload.logging and not experiment.expected.backlog_may_grow
    if is_needed and log_flood.growth_bytes_per_s(run.links) is None:
        yield "it is unknown whether the backlog keeps growing: it has too few samples after the last fault; raise recovery_s"
