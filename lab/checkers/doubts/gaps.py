"""Checks whether the lab measured what the verdict relies on, since missing data must not pass.

Each public function is a *doubt*: a reason not to trust a result. Its docstring is its entry in the
manual. A `Finding` without a `Scope` only rules out the verdict that the platform *held*.

A *link* is one numbered step of the cascade, and the *hypothesis* consists of the links that decide
the verdict. Links 0 to 2 show Kafka's outage and its load, and later ones a failing *platform*.
Link 5 is Consul's gossip pool. The manual's 30 s are `UNSEEN_S_MAX`, and its 15 s `WATCHED_S_MIN`.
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
    scope = Scope(periods_s=since(closed_s), except_links=LINKS_BEFORE_GOSSIP)
    yield Finding(reason, explains_failures=scope, explains_passes=scope)


def lost_kubernetes(run: MeasuredRun) -> Iterator[Finding]:
    """No node, not even the control plane, renewed its lease for 30 s.

    It could explain failures that read the leases, at that time.
    """
    stale_s = stale_periods(run.history)
    periods_s = [(begin_s, end_s) for begin_s, end_s in stale_s if run.times.is_judged(end_s)]
    if not periods_s:
        return

    first_begin_s, _ = periods_s[0]
    since_s = first_begin_s - run.history.origin_s
    reason = (
        f"the lab lost sight of Kubernetes: from {since_s:.0f} s on "
        "it saw no node renew its lease, not even one without workload"
    )
    yield Finding(reason, explains_failures=Scope(periods_s=periods_s, series=("lease_gap_s",)))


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

    unmeasured = [result for result in run.hypothesis if result.status == "unmeasured"]
    if len(unmeasured) < len(run.hypothesis):
        # Some links were measured, so those that the experiment does not insist on are forgiven.
        # It names none if all links decide, and cannot probe Consul's links without Consul.
        experiment = run.history.experiment
        required = set(experiment.hypothesis_links) - experiment.unmeasured_links
        unmeasured = [result for result in unmeasured if result.link in required]

    for result in unmeasured:
        link = f"link {result.link} ({result.title})"
        yield Finding(f"{link} is part of the hypothesis, but was not measured")


def unseen_platform(run: MeasuredRun) -> Iterator[Finding]:
    """Links 3 to 10 held, but a series on Kafka or the platform has a gap outside the faults."""
    if run.answer != "held" or not _claims_whole_platform_held(run):
        return

    # The platform's links have checked their own series. A gap in those of the load could hide an
    # easier test, such as a second outage of Kafka that held back a part of the logs.
    load_links = [link for link in LINKS.values() if link.number < FIRST_PLATFORM_LINK]
    load_series = [series for link in load_links for series in link.sources]

    for series in (*load_series, *SUPPORTING_SERIES):
        if gap := _describe_gap_without_fault(run, series):
            yield Finding(f"{gap}, so it is unknown whether the whole platform held")


def _claims_whole_platform_held(run: MeasuredRun) -> bool:
    platform = [result for result in run.links if result.link >= FIRST_PLATFORM_LINK]
    measured = [result for result in platform if result.status != "unmeasured"]
    return all(result.status == "quiet" and result in run.hypothesis for result in measured)


def _describe_gap_without_fault(run: MeasuredRun, series: str) -> str | None:
    if not is_required(run.history, series):
        return None

    # A failed request usually counts as an observation. Without a fault, it is a gap.
    answered = [sample for sample in run.history.samples(series) if sample.value is not None]
    for period_s in subtract_periods(run.times.judged_s, _fault_periods_s(run)):
        if length_s(period_s) <= UNSEEN_S_MAX:
            continue
        if gap := describe_gaps(run.history, run.times, series, period_s, samples=answered):
            return gap
    return None


def _fault_periods_s(run: MeasuredRun) -> list[Period]:
    """Return when faults were active. An update of the pods is normal operation, and no fault."""
    faults = [fault for fault in run.history.faults if Effect.PODS_UPDATED not in fault.effects]
    judged = [fault for fault in faults if run.times.is_judged(fault.injected_s)]
    return [(fault.injected_s, fault.healed_s) for fault in judged]


def unseen_backlog(run: MeasuredRun) -> Iterator[Finding]:
    """A large backlog that must not keep growing was watched for under 15 s."""
    experiment = run.history.experiment
    must_not_grow = experiment.workload.logging and not experiment.expected.backlog_may_grow
    is_growth_unknown = log_flood.growth_bytes_per_s(run.links) is None
    if must_not_grow and is_growth_unknown:
        yield Finding(
            "it is unknown whether the backlog keeps growing: "
            "it has too few samples after the last fault; raise recovery_s"
        )
