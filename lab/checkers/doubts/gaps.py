"""Checks whether the lab measured what the verdict relies on, since missing data must not pass.

Each public function yields a `Finding` for every reason to distrust the run, and its docstring is
printed in the manual. Any finding rules out the answer "held" (the platform stayed healthy), and
one with a `Scope` also changes the results in it to unknown. A *link* is one numbered step of the
cascade, and `run.hypothesis` has the links that decide the answer.
"""

from collections.abc import Iterator

from lab.checkers import blast_radius
from lab.checkers.consul_reads import port_closed_at_s
from lab.checkers.doubts.finding import Finding, Scope, since
from lab.checkers.doubts.run import MeasuredRun
from lab.checkers.incident_clock import IncidentClock
from lab.checkers.links import log_flood
from lab.checkers.links.link_numbers import LINKS_BEFORE_GOSSIP
from lab.checkers.links.table import LINKS
from lab.checkers.periods import Period, length_s, subtract_periods
from lab.checkers.sight import UNSEEN_S_MAX, describe_gaps, is_required, stale_periods
from lab.experiments.links import FIRST_PLATFORM_LINK
from lab.faults.effects import Effect

SUPPORTING_SERIES = (
    "pods_running",
    "pods_pending",
    "pods_terminating",
    "members_left",
    "consul_write_ms",
    "vault_sealed",
)
"""The links' checks also read these series, but do not look for gaps in them."""


def lost_consul_port(run: MeasuredRun) -> Iterator[Finding]:
    """The local port of Consul's servers refused all connections until the end.

    It could explain results from link 5 on, after that time.
    """
    closed_s = port_closed_at_s(run.history)
    if closed_s is None:
        return

    when = IncidentClock.from_history(run.history).describe(closed_s)
    reason = (
        f"the lab lost its connection to Consul: its port on this machine was closed at {when}, "
        "so Docker's proxy for it has probably ended, as it does without enough open files; "
        "run `lab down`, then run again"
    )
    # Link 5, the gossip pool, is the first one that is measured through Consul.
    scope = Scope(periods_s=since(closed_s), except_links=LINKS_BEFORE_GOSSIP)
    yield Finding(reason, failure_scope=scope, pass_scope=scope)


def lost_kubernetes(run: MeasuredRun) -> Iterator[Finding]:
    """No node, not even the control plane, renewed its lease for 30 s.

    It could explain failures that read the leases, at that time.
    """
    stale = stale_periods(run.history)
    judged_periods = [(begin_s, end_s) for begin_s, end_s in stale if run.times.is_judged(end_s)]
    if not judged_periods:
        return

    first_begin_s, _ = judged_periods[0]
    reason = (
        f"the lab lost sight of Kubernetes: from {first_begin_s - run.history.origin_s:.0f} s on "
        "it saw no node renew its lease, not even one without workload"
    )
    # The leases only looked overdue, so a failure that was derived from their age may not be real.
    yield Finding(reason, failure_scope=Scope(periods_s=judged_periods, series=("lease_gap_s",)))


def unseen_blast_radius(run: MeasuredRun) -> Iterator[Finding]:
    """With several clusters, the pods' answers were not observed or were too few."""
    for reason in blast_radius.unknown_reasons(run.history, run.times):
        yield Finding(reason)


def unknown_limit(run: MeasuredRun) -> Iterator[Finding]:
    """The series of a limit has gaps."""
    for limit in run.limits:
        if limit.status == "unknown":
            yield Finding(f"the limit {limit.name} is unknown: {limit.reason}")


def unmeasured_hypothesis(run: MeasuredRun) -> Iterator[Finding]:
    """A link of the hypothesis was not measured."""
    if run.answer != "held":
        return

    # A link is required if the experiment lists it explicitly, and has the probes for it.
    experiment = run.history.experiment
    required_links = set(experiment.hypothesis_links) - experiment.unmeasured_links
    unmeasured = [result for result in run.hypothesis if result.status == "unmeasured"]
    is_nothing_measured = len(unmeasured) == len(run.hypothesis)

    for result in unmeasured:
        if is_nothing_measured or result.link in required_links:
            link = f"link {result.link} ({result.title})"
            yield Finding(f"{link} is part of the hypothesis, but was not measured")


def unseen_platform(run: MeasuredRun) -> Iterator[Finding]:
    """Links 3 to 10 held, but a series on Kafka or the platform has a gap outside the faults."""
    if run.answer != "held" or not _claims_whole_platform_held(run):
        return

    # The platform's links check their own series for gaps. A gap in those of the earlier links
    # could hide an easier test, such as a second outage of Kafka that held back some of the logs.
    earlier_links = [link for link in LINKS.values() if link.number < FIRST_PLATFORM_LINK]
    earlier_series = [series for link in earlier_links for series in link.sources]

    for series in (*earlier_series, *SUPPORTING_SERIES):
        if gap := _describe_gap_outside_faults(run, series):
            yield Finding(f"{gap}, so it is unknown whether the whole platform held")


def unseen_backlog(run: MeasuredRun) -> Iterator[Finding]:
    """A large backlog that must not keep growing was watched for under 15 s."""
    experiment = run.history.experiment
    must_not_grow = experiment.workload.logging and not experiment.expected.backlog_may_grow
    # `LogBacklog.final_growth_bytes_per_s` gives None for a large backlog with too few samples.
    is_growth_unknown = log_flood.growth_bytes_per_s(run.links) is None
    if must_not_grow and is_growth_unknown:
        yield Finding(
            "it is unknown whether the backlog keeps growing: "
            "it has too few samples after the last fault; raise recovery_s"
        )


def _claims_whole_platform_held(run: MeasuredRun) -> bool:
    """Return whether "held" covers every measured link of the platform, and not just a few."""
    platform = [result for result in run.links if result.link >= FIRST_PLATFORM_LINK]
    measured = [result for result in platform if result.status != "unmeasured"]
    return all(result.status == "quiet" and result in run.hypothesis for result in measured)


def _describe_gap_outside_faults(run: MeasuredRun, series: str) -> str | None:
    if not is_required(run.history, series):
        return None

    # No fault accounts for a failed request in these periods, so it counts as a missing sample.
    answered = [sample for sample in run.history.samples(series) if sample.value is not None]
    for period in subtract_periods(run.times.judged_s, _fault_periods(run)):
        if length_s(period) <= UNSEEN_S_MAX:
            continue
        if gap := describe_gaps(run.history, run.times, series, period, samples=answered):
            return gap
    return None


def _fault_periods(run: MeasuredRun) -> list[Period]:
    """Return when faults were active. An update of the pods is normal operation, and no fault."""
    faults = [fault for fault in run.history.faults if Effect.PODS_UPDATED not in fault.effects]
    judged = [fault for fault in faults if run.times.is_judged(fault.injected_s)]
    return [(fault.injected_s, fault.healed_s) for fault in judged]
