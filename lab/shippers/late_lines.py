"""Decides how long to wait for the missing lines of a shipper after a scenario."""

import math
from dataclasses import dataclass

from lab.logs.deployment import Deployment
from lab.shippers.scenarios.scenario import Scenario
from lab.shippers.scenarios.steps.restarts import KillShipper, UpdateShipper

USUAL_WAIT_S, TOPIC_WAIT_S, OUTAGE_WAIT_S = 30.0, 60.0, 100.0
"""Missing lines are waited for this long, unless a shipper's config pauses longer between its retries or scans."""
RETRY_MARGIN_S = 15.0
"""After its pause, a shipper gets this long to reconnect and to deliver its first line."""
CONNECTED_MARGIN_S = 5.0
"""A shipper that already delivers new lines needs less for a retry."""
FIRST_RETRY_S = 10.0
"""Without an outage, a request fails at most once. No known shipper pauses longer before its first retry."""


@dataclass(frozen=True, slots=True)
class Wait:
    """Holds times that count from the end of a scenario and its faults.

    Args:
        at_most_s: after this, missing lines are lost unless some are still coming.
        retries_over_s: after this, a shipper that delivers new lines has no older ones left to retry.
        pause_s: for this long, it may send nothing without being stuck.
        unlikely_pause_s: the longest pause that its config allows, if the wait does not cover it. Random pauses can be that long.
        next_retry_s: after each late line, the next one can take this long, because a retry can fail while the backlog is sent.
    """

    at_most_s: float
    retries_over_s: float
    pause_s: float = 0.0
    unlikely_pause_s: float = 0.0
    next_retry_s: float = 0.0


def plan_wait(scenario: Scenario, outage_s: float, deployment: Deployment, asked_s: float | None = None) -> Wait:
    """Return the wait after a scenario with an outage of this length. A time that the user has asked for is never shortened."""
    pause_s = min(deployment.retry_pause_s, 2 * outage_s)  # A pause that doubles with each retry reaches about twice the outage.
    # A new process may find its files only at its second scan. Vector makes the first one before it knows the pods.
    needs_scan = any(step.opens_log or isinstance(step, (KillShipper, UpdateShipper)) for step in scenario.steps)
    scan_s = deployment.discovery_s if needs_scan else 0.0
    usual_s = TOPIC_WAIT_S if scenario.affects_all_nodes else min(OUTAGE_WAIT_S, outage_s + RETRY_MARGIN_S)
    silent_s = max(pause_s, scan_s + RETRY_MARGIN_S if scan_s else 0.0)
    at_most_s = deployment.flush_s + (asked_s or max(USUAL_WAIT_S, usual_s, pause_s + RETRY_MARGIN_S, silent_s))
    retries_over_s = min(at_most_s, deployment.flush_s + max(pause_s, FIRST_RETRY_S) + CONNECTED_MARGIN_S)
    is_unknown = outage_s and not deployment.retry_pause_s  # The config does not say how long it pauses.
    unlikely_s = deployment.retry_pause_s if outage_s and at_most_s < deployment.retry_pause_s < math.inf else 0.0
    next_retry_s = 0.0 if asked_s else min(pause_s, OUTAGE_WAIT_S)
    return Wait(at_most_s, at_most_s if asked_s or is_unknown else retries_over_s, silent_s, unlikely_s, next_retry_s)
