"""Checks link 8 of the cascade: the load balancer fails its users.

The balancer gets its backends from Consul's catalog. The link *fires* if the configuration is
stale, if too many backends are lost, or if too many requests fail. Otherwise it is *quiet*. The
*age* of the configuration is the time since it last matched the catalog.

Each of the three is a `Condition`, which fills in the `{peak}` of its texts. Its `description` is
for this link's reason, and its `summary` for that of the whole run.
"""

from itertools import pairwise

from lab.checkers.conditions import (
    Condition,
    describe_first_condition,
    is_unanswered,
    judge_conditions,
    passed_age_at_s,
)
from lab.checkers.links.link_numbers import (
    BALANCER_LINK,
    CONSUL_LINK,
    EVICTION_LINK,
    GOSSIP_LINK,
    STARVATION_LINK,
)
from lab.checkers.onset import bad_requests_onset_s
from lab.checkers.result import Link, LinkResult
from lab.checkers.run_times import RunTimes
from lab.checkers.series import (
    Series,
    covered_time_s,
    failing_share,
    latencies_ms,
    peak_value,
    present_values,
    samples_after_steady,
    series_percentile,
    steady_range,
    steady_samples,
    steady_values,
    timed_values,
)
from lab.history.history import Event, History, Sample

STALE_CONFIG_AGE_S = 15
"""A configuration is stale at this age, which is five times the normal delay of a change."""
STALE_AGE_FACTOR = 3
"""The age must also reach this multiple of its p99 in the steady phase."""

LOST_SHARE_MIN = 0.5
"""Losing this share of the backends is an outage for the users. One node in five is only 0.2."""
BACKENDS_DOWN_S = 4
"""The loss must last for three samples, 2 s apart. A reload alone loses no backends."""
LOST_BACKENDS_CAUSES = (EVICTION_LINK, GOSSIP_LINK, STARVATION_LINK)
"""These links can take backends away, the likeliest first."""

FAILED_SHARE_MIN = 0.2
"""This share of the requests in a sliding window of `WINDOW_S` must fail."""
WINDOW_S = 20
WINDOW_REQUESTS_MIN = 10
FAILURES_MIN = 3
"""A window needs these numbers of requests and of failures, so that single ones do not count."""


def check(history: History, times: RunTimes) -> LinkResult:
    """Fire if the configuration is stale, backends are lost, or requests fail."""
    ages = history.samples("lb_config_age_s")
    if not steady_values(ages, times):
        reason = "the balancer never matched Consul's catalog in the steady phase"
        return LINK.result("unknown", reason)

    steady_age = steady_range(ages, times)
    if steady_age is None:
        return LINK.result("unknown", "too few lb_config_age_s samples; raise steady_s")

    later_ages = samples_after_steady(ages, times)
    if not present_values(later_ages):
        return LINK.result("unknown", "too few lb_config_age_s samples")

    conditions = [
        _stale_config_condition(later_ages, steady_age.high),
        _lost_backends_condition(history, times),
        _failed_requests_condition(history, times),
    ]
    return judge_conditions(
        LINK,
        conditions,
        times,
        quiet_reason="it matched Consul's catalog, and its backends answered",
        steady=steady_age,
        peak=peak_value(later_ages),
        evidence=_collect_evidence(history, times),
    )


def _stale_config_condition(ages: Series, steady_age_s_max: float) -> Condition:
    stale_s = max(STALE_CONFIG_AGE_S, STALE_AGE_FACTOR * steady_age_s_max)
    return Condition(
        ages,
        threshold=stale_s,
        recovery_threshold=max(STALE_CONFIG_AGE_S / 2, steady_age_s_max),
        description="its configuration was up to {peak} s old",
        summary="the load balancer's configuration was up to {peak} s old",
        find_onset_s=lambda sample: passed_age_at_s(sample, stale_s),
        explained_by=(CONSUL_LINK,),
    )


def _lost_backends_condition(history: History, times: RunTimes) -> Condition:
    threshold_percent = 100 * LOST_SHARE_MIN
    return Condition(
        _percent_after_steady(_lost_backend_share(history, times), times),
        threshold=threshold_percent,
        recovery_threshold=threshold_percent / 2,
        sustained_s=BACKENDS_DOWN_S,
        description="up to {peak} % of its backends did not answer",
        summary="up to {peak} % of the load balancer's backends did not answer",
        explained_by=LOST_BACKENDS_CAUSES,
    )


def _failed_requests_condition(history: History, times: RunTimes) -> Condition:
    requests = history.samples("lb_answer_ms")
    failed_share = failing_share(requests, WINDOW_S, WINDOW_REQUESTS_MIN, FAILURES_MIN)
    return Condition(
        _percent_after_steady(failed_share, times),
        threshold=100 * FAILED_SHARE_MIN,
        recovery_threshold=0,
        description="up to {peak} % of the requests through it failed",
        summary="up to {peak} % of the requests through the load balancer failed",
        find_onset_s=lambda sample: bad_requests_onset_s(requests, WINDOW_S, sample.at_s),
        explained_by=LOST_BACKENDS_CAUSES,
    )


def _lost_backend_share(history: History, times: RunTimes) -> list[Sample]:
    live_counts = history.samples("lb_backends_live")
    steady_count = series_percentile(steady_samples(live_counts, times), 0.5)
    if not steady_count:
        return []

    shares = []
    for live in live_counts:
        share = None if live.value is None else max(0.0, 1 - live.value / steady_count)
        shares.append(Sample(live.at_s, share, live.reason))
    return shares


def _percent_after_steady(shares: Series, times: RunTimes) -> list[Sample]:
    return [
        Sample(share.at_s, None if share.value is None else 100 * share.value)
        for share in samples_after_steady(shares, times)
    ]


def _collect_evidence(history: History, times: RunTimes) -> dict[str, object]:
    backends = history.samples("lb_backends_live")
    later_backends = present_values(samples_after_steady(backends, times))
    steady_answers = steady_samples(history.samples("lb_answer_ms"), times)
    later_answers = samples_after_steady(latencies_ms(history, "lb_answer_ms"), times)
    renders = history.samples("lb_rerenders")

    return {
        "backends_steady": series_percentile(steady_samples(backends, times), 0.5),
        "backends_least_after": min(later_backends, default=None),
        "answer_ms_p99_steady": series_percentile(steady_answers, 0.99),
        "answer_ms_p99_after": series_percentile(later_answers, 0.99),
        "rerenders_per_min_steady": _renders_per_min(steady_samples(renders, times)),
        "rerenders_per_min_after": _renders_per_min(samples_after_steady(renders, times)),
    }


def _renders_per_min(counter: Series) -> float | None:
    counts = timed_values(counter)
    watched_s = covered_time_s(counts)
    if watched_s <= 0:
        return None

    # A restart resets the counter, and that step counts as 0.
    renders = sum(max(0.0, after - before) for (_, before), (_, after) in pairwise(counts))
    return round(60 * renders / watched_s, 2)


def _shows_lost_backends(live: Event, result: LinkResult) -> bool:
    if live["value"] is None:
        return False
    steady_count = result.evidence["backends_steady"] or 0
    return bool(live["value"] <= (1 - LOST_SHARE_MIN) * steady_count)


LINK = Link(
    number=BALANCER_LINK,
    title="Load balancer fails",
    short="balancer",
    measure="seconds since the balancer last had the same backends as Consul's healthy instances",
    unit="s",
    causes=(STARVATION_LINK, EVICTION_LINK, GOSSIP_LINK, CONSUL_LINK),
    needs_probe_for="lb_config_age_s",
    sources=("lb_config_age_s", "lb_backends_live", "lb_answer_ms"),
    shown_if={  # These only select the samples that `lab why` quotes.
        "lb_config_age_s": lambda age, _: (age["value"] or 0) >= STALE_CONFIG_AGE_S,
        "lb_backends_live": _shows_lost_backends,
        "lb_answer_ms": is_unanswered,
    },
    check=check,
    describe=describe_first_condition,
)
