"""Decides how long to wait for the missing lines of a shipper after a scenario.

A missing line may only be late: the shipper can be pausing between retries, holding the line until
its next flush, or yet to find the log file. The wait covers what the shipper's config allows.
"""

import math
from dataclasses import dataclass

from lab.deployments.deployment import Deployment
from lab.shippers.scenarios.scenario import Scenario
from lab.shippers.scenarios.steps.restarts import KillShipperStep, UpdateShipper

USUAL_WAIT_S = 30.0
"""Missing lines are waited for at least this long, unless the user asks for another wait."""
ALL_NODES_WAIT_S = 60.0
"""This is the usual wait after a scenario that affects all nodes, as deleting the topics does."""
USUAL_WAIT_S_MAX = 100.0
"""The usual wait grows with the outage, up to this time."""
RETRY_GAP_S_MAX = 100.0
"""A late line extends the wait by at most this time."""
RETRY_MARGIN_S = 15.0
"""After its pause, a shipper gets this long to reconnect and to deliver its first line."""
CONNECTED_MARGIN_S = 5.0
"""A shipper that already delivers new lines needs less for a retry."""
FIRST_RETRY_S = 10.0
"""Without an outage, a request fails at most once. No known shipper's first pause is longer."""


@dataclass(frozen=True, slots=True)
class Wait:
    """Holds the times of a wait, which count from the end of a scenario and its faults.

    After an outage of 60 s, a shipper that pauses up to 30 s between retries gets this wait:

        0 s ---- 30 s ---------- 35 s ---------------- 75 s
                 silence_s       retries_over_s        at_most_s

    Args:
        at_most_s: after this, missing lines are lost unless some are still coming.
        retries_over_s: after this, a shipper that delivers new lines has none left to retry.
        silence_s: for this long, the shipper may send nothing without being stuck.
        retry_gap_s: the time that may pass between two late lines, because a retry can fail while
            the backlog is sent.
        uncovered_pause_s: the config's longest pause between retries, if it exceeds the wait, or
            else 0. A shipper that draws its pauses at random can pause that long.
    """

    at_most_s: float
    retries_over_s: float
    silence_s: float = 0.0
    retry_gap_s: float = 0.0
    uncovered_pause_s: float = 0.0


def plan_wait(
    scenario: Scenario, outage_s: float, deployment: Deployment, asked_s: float | None = None
) -> Wait:
    """Return the wait after a scenario. `asked_s` is the user's own wait, and is never cut."""
    # A pause that doubles with each retry reaches about twice the outage.
    expected_pause_s = min(deployment.retry_pause_s, 2 * outage_s)
    silence_s = max(expected_pause_s, _discovery_wait_s(scenario, deployment))
    needed_s = max(_usual_wait_s(scenario, outage_s), expected_pause_s + RETRY_MARGIN_S, silence_s)
    at_most_s = deployment.flush_s + (asked_s or needed_s)

    # The wait can end early only if the config says when the last retry is due. A pause of 0 means
    # that the lab does not know it.
    is_pause_unknown = outage_s > 0 and deployment.retry_pause_s == 0
    if asked_s or is_pause_unknown:
        retries_over_s = at_most_s
        retry_gap_s = 0.0
    else:
        retries_over_s = min(at_most_s, _last_retry_s(deployment, expected_pause_s))
        retry_gap_s = min(expected_pause_s, RETRY_GAP_S_MAX)

    return Wait(
        at_most_s=at_most_s,
        retries_over_s=retries_over_s,
        silence_s=silence_s,
        retry_gap_s=retry_gap_s,
        uncovered_pause_s=_uncovered_pause_s(deployment, at_most_s) if outage_s > 0 else 0.0,
    )


def _usual_wait_s(scenario: Scenario, outage_s: float) -> float:
    if scenario.needs_own_round:
        return ALL_NODES_WAIT_S
    return max(USUAL_WAIT_S, min(USUAL_WAIT_S_MAX, outage_s + RETRY_MARGIN_S))


def _last_retry_s(deployment: Deployment, pause_s: float) -> float:
    return deployment.flush_s + max(pause_s, FIRST_RETRY_S) + CONNECTED_MARGIN_S


def _uncovered_pause_s(deployment: Deployment, wait_s: float) -> float:
    # If the pauses grow without limit, there is no longer wait to recommend.
    longest_pause_s = deployment.retry_pause_s
    return longest_pause_s if wait_s < longest_pause_s < math.inf else 0.0


def _discovery_wait_s(scenario: Scenario, deployment: Deployment) -> float:
    """Return the time that the shipper gets to find log files, or 0 if it need not find any."""
    # A new process may find its files only at its second scan. Vector makes the first scan before
    # it knows the pods.
    needs_scan = any(
        step.opens_log or isinstance(step, (KillShipperStep, UpdateShipper))
        for step in scenario.steps
    )
    if needs_scan and deployment.discovery_s:
        return deployment.discovery_s + RETRY_MARGIN_S
    return 0.0
