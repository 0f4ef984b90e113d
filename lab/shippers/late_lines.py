"""Decides how long to wait for the missing lines of a shipper after a scenario.

A missing line may only be late: the shipper can be pausing between retries, holding the line until
its next flush, or yet to find the log file. The wait covers what the shipper's config allows.
"""

import math
from dataclasses import dataclass, replace

from lab.logs.deployment import Deployment
from lab.shippers.scenarios.scenario import Scenario
from lab.shippers.scenarios.steps.restarts import KillShipperStep, UpdateShipper

USUAL_WAIT_S = 30.0
"""Missing lines are waited for at least this long, unless the user asks for another wait."""
TOPIC_WAIT_S = 60.0
"""This is the usual wait after a scenario that affects all nodes, as deleting the topics does."""
OUTAGE_WAIT_S = 100.0
"""The usual wait grows with the outage, up to this time."""
RETRY_MARGIN_S = 15.0
"""After its pause, a shipper gets this long to reconnect and to deliver its first line."""
CONNECTED_MARGIN_S = 5.0
"""A shipper that already delivers new lines needs less for a retry."""
FIRST_RETRY_S = 10.0
"""Without an outage, a request fails at most once. No known shipper's first pause is longer."""


@dataclass(frozen=True, slots=True)
class Wait:
    """Holds the times of a wait, which count from the end of a scenario and its faults.

    Args:
        at_most_s: after this, missing lines are lost unless some are still coming.
        retries_over_s: after this, a shipper that delivers new lines has none left to retry.
        pause_s: for this long, the shipper may send nothing without being stuck.
        unlikely_pause_s: the longest pause that the config allows, or 0 if the wait covers it.
            A shipper that draws its pauses at random can pause that long.
        next_retry_s: after each late line, the next one can take this long, because a retry can
            fail while the backlog is sent.
    """

    at_most_s: float
    retries_over_s: float
    pause_s: float = 0.0
    unlikely_pause_s: float = 0.0
    next_retry_s: float = 0.0


def plan_wait(
    scenario: Scenario, outage_s: float, deployment: Deployment, asked_s: float | None = None
) -> Wait:
    """Return the wait after a scenario. `asked_s` is the user's own wait, which is never shortened.

    For example, after an outage of 60 s a shipper that pauses up to 30 s between retries gets
    75 s. Once it delivers new lines, its retries are over after 35 s.
    """
    # A pause that doubles with each retry reaches about twice the outage.
    retry_pause_s = min(deployment.retry_pause_s, 2 * outage_s)
    silence_s = max(retry_pause_s, _discovery_wait_s(scenario, deployment))

    needed_s = max(_usual_wait_s(scenario, outage_s), retry_pause_s + RETRY_MARGIN_S, silence_s)
    at_most_s = deployment.flush_s + (asked_s or needed_s)
    can_pause_longer = outage_s and at_most_s < deployment.retry_pause_s < math.inf
    wait = Wait(
        at_most_s=at_most_s,
        retries_over_s=at_most_s,
        pause_s=silence_s,
        unlikely_pause_s=deployment.retry_pause_s if can_pause_longer else 0.0,
    )

    is_pause_unknown = outage_s and not deployment.retry_pause_s
    if asked_s or is_pause_unknown:
        return wait

    # The config says when the last retry is due, so the wait can end earlier.
    last_retry_s = deployment.flush_s + max(retry_pause_s, FIRST_RETRY_S)
    retries_over_s = min(at_most_s, last_retry_s + CONNECTED_MARGIN_S)
    next_retry_s = min(retry_pause_s, OUTAGE_WAIT_S)
    return replace(wait, retries_over_s=retries_over_s, next_retry_s=next_retry_s)


def _usual_wait_s(scenario: Scenario, outage_s: float) -> float:
    if scenario.affects_all_nodes:
        return TOPIC_WAIT_S
    return max(USUAL_WAIT_S, min(OUTAGE_WAIT_S, outage_s + RETRY_MARGIN_S))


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
