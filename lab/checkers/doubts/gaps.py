"""Checks that the lab measured what the verdict relies on. What was not measured never passes."""

from collections.abc import Iterator

from lab.checkers import blast_radius
from lab.checkers.consul_reads import port_closed_at_s
from lab.checkers.doubts.finding import Finding, Period, Scope, since
from lab.checkers.doubts.run import Run
from lab.checkers.incident_clock import IncidentClock
from lab.checkers.links import log_flood
from lab.checkers.links.table import LINKS
from lab.checkers.sight import UNSEEN_S_MAX, describe_gaps, is_required, stale_periods
from lab.experiments.links import FIRST_PLATFORM_LINK
from lab.faults.effects import Effect

SUPPORTING_SERIES = ("pods_running", "pods_pending", "pods_terminating", "members_left", "consul_write_ms", "vault_sealed")
"""The links read these series besides their sources."""


def lost_consul_port(run: Run) -> Iterator[Finding]:
    """The local port of Consul's servers refused all connections until the end.

    It could explain results from link 5 on, after that time.
    """
    closed_s = port_closed_at_s(run.history)
    if closed_s is None:
        return
    problem = f"its port on this machine was closed at {IncidentClock.from_history(run.history).describe(closed_s)}"
    cause = "Docker's proxy for it has probably ended, as it does without enough open files"
    reason = f"the lab lost its connection to Consul: {problem}, so {cause}; run `lab down`, then run again"
    scope = Scope(periods_s=since(closed_s), spared_links=range(5))
    yield Finding(reason, failures=scope, quiet=scope)


def lost_kubernetes(run: Run) -> Iterator[Finding]:
    """No node, not even the control plane, renewed its lease for 30 s.

    It could explain failures that read the leases, at that time.
    """
    periods_s = [period_s for period_s in stale_periods(run.history) if run.times.is_judged(period_s[1])]
    if not periods_s:
        return
    since_s = periods_s[0][0] - run.history.origin_s
    reason = f"the lab lost sight of Kubernetes: from {since_s:.0f} s on it saw no node renew its lease, not even one without workload"
    yield Finding(reason, failures=Scope(periods_s=periods_s, series=("lease_gap_s",)))


def unseen_blast_radius(run: Run) -> Iterator[Finding]:
    """With several clusters, the pods' answers were not observed or were too few."""
    for reason in blast_radius.unknown_reasons(run.history, run.times):
        yield Finding(reason)


def unknown_limit(run: Run) -> Iterator[Finding]:
    """The series of a limit has gaps."""
    for limit in run.limits:
        if limit.status == "unknown":
            yield Finding(f"the limit {limit.name} is unknown: {limit.reason}")


def unmeasured_hypothesis(run: Run) -> Iterator[Finding]:
    """A link of the hypothesis was not measured."""
    if run.answer != "held":
        return
    experiment = run.history.experiment
    unmeasured = [result for result in run.hypothesis if result.status == "unmeasured"]
    for result in unmeasured:
        is_measurable = result.link in experiment.hypothesis_links and result.link not in experiment.unmeasured_links
        if is_measurable or len(unmeasured) == len(run.hypothesis):
            yield Finding(f"link {result.link} ({result.title}) is part of the hypothesis, but was not measured")


def unseen_platform(run: Run) -> Iterator[Finding]:
    """Links 3 to 10 held, but a series on Kafka or the platform has a gap outside the faults."""
    if run.answer != "held":
        return
    platform = [result for result in run.links if result.link >= FIRST_PLATFORM_LINK and result.status != "unmeasured"]
    if any(result.status != "quiet" or result not in run.hypothesis for result in platform):
        return
    # If Kafka stops answering again, for example, the nodes are spared a part of the flood.
    load_series = [name for link in LINKS.values() if link.number < FIRST_PLATFORM_LINK for name in link.sources]
    for name in (*load_series, *SUPPORTING_SERIES):
        gap = _first_gap_without_fault(run, name)
        if gap:
            yield Finding(f"{gap}, so it is unknown whether the whole platform held")


def _first_gap_without_fault(run: Run, series: str) -> str | None:
    if not is_required(run.history, series):
        return None
    answered = [point for point in run.history.samples(series) if point.value is not None]
    for begin_s, end_s in _periods_without_fault(run):
        if end_s - begin_s <= UNSEEN_S_MAX:
            continue
        gap = describe_gaps(run.history, run.times, series, (begin_s, end_s), answered)
        if gap:
            return gap
    return None


def _periods_without_fault(run: Run) -> Iterator[Period]:
    """Yield the judged periods in which no fault was active. An update of the pods is normal operation, and does not count."""
    begin_s = run.times.steady_end_s
    for fault in run.history.faults:
        if Effect.PODS_UPDATED not in fault.effects and run.times.is_judged(fault.injected_s):
            yield begin_s, fault.injected_s
            begin_s = max(begin_s, fault.healed_s)
    yield begin_s, run.times.end_s


def unseen_backlog(run: Run) -> Iterator[Finding]:
    """A large backlog that must not keep growing was watched for under 15 s."""
    experiment = run.history.experiment
    is_needed = experiment.workload.logging and not experiment.expected.backlog_may_grow
    if is_needed and log_flood.growth_bytes_per_s(run.links) is None:
        yield Finding("it is unknown whether the backlog keeps growing: it has too few samples after the last fault; raise recovery_s")
