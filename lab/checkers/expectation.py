"""Compares the results of a run with what its experiment expects, and words the verdict's reasons.

An experiment expects that the platform holds, or that it deviates. It can also expect that certain
*links* (steps of the cascade) fire, that its *neighbour* (a second cluster) is in a certain state,
that it recovers or does not, and that the backlog of logs does not keep growing. Its *limits*
(SLOs) must always be kept. A link is *doubted* if something other than the experiment could explain
its result.
"""

from collections.abc import Sequence

from lab.checkers.crashes import CRASHED
from lab.checkers.doubts.run import MeasuredRun
from lab.checkers.links import log_flood
from lab.checkers.links.link_numbers import is_platform_link
from lab.checkers.neighbour import NeighbourVerdict
from lab.checkers.order import out_of_order_reasons
from lab.checkers.recovery import RecoveryStatus
from lab.checkers.result import LinkResult
from lab.checkers.verdict import ExpectedVerdict
from lab.core.formatting import format_links, number
from lab.experiments.links import METASTABLE_LINK

GROWING_BACKLOG = "the backlog of logs kept growing"


def failure_reasons(run: MeasuredRun, expected: ExpectedVerdict) -> list[str]:
    """Name what fails the run whatever the links did: broken limits and a growing backlog."""
    broken = [limit for limit in run.limits if limit.status == "broken"]
    reasons = [f"the limit {limit.name} was broken: {limit.reason}" for limit in broken]

    growth = log_flood.growth_bytes_per_s(run.links) or 0
    if growth > 0 and not expected.backlog_may_grow:
        rate = number(growth, "B/s")
        reasons.append(f"{GROWING_BACKLOG} by {rate}, so the shippers do not catch up")
    return reasons


def contradicts_expectation(
    run: MeasuredRun, neighbour: NeighbourVerdict | None, expected: ExpectedVerdict
) -> bool:
    """Return whether anything is clearly not as expected."""
    expected_results = [result for result in run.links if result.link in expected.links]
    may_have_fired = {
        result.link for result in expected_results if result.status in ("fired", "unknown")
    }

    has_missed_link = bool(set(expected.links) - may_have_fired)
    has_wrong_order = bool(out_of_order_reasons(expected_results))
    if has_missed_link or has_wrong_order or failure_reasons(run, expected):
        return True
    if expected.recovery and _recovery_status(run) not in (expected.recovery, "unknown"):
        return True
    return not (_is_neighbour_as_expected(neighbour, expected) or _is_unknown(neighbour))


def has_unknown_expected_result(
    run: MeasuredRun, neighbour: NeighbourVerdict | None, expected: ExpectedVerdict
) -> bool:
    """Return whether an expected link, the recovery or the neighbour's state is unknown."""
    if expected.neighbour != "unasked" and _is_unknown(neighbour):
        return True
    if expected.recovery and _recovery_status(run) == "unknown":
        return True
    return any(result.link in expected.links and result.status == "unknown" for result in run.links)


def _recovery_status(run: MeasuredRun) -> RecoveryStatus:
    """Return the status of the recovery, which is unknown if a doubt explains what lasted."""
    doubted = [result.as_measured() for result in run.links if result.is_doubted]
    has_doubted_failure = any(
        is_platform_link(result.link) and result.status == "fired" and not result.recovered_at_s
        for result in doubted
    )
    return "unknown" if run.recovery is None or has_doubted_failure else run.recovery.status


def recovery_reasons(run: MeasuredRun, expected: ExpectedVerdict) -> list[str]:
    """Say why the recovery is not the expected one, if so."""
    status = _recovery_status(run)
    if run.recovery is None or expected.recovery in (None, status):
        return []

    if status == "unknown":
        return [f"it is unknown whether the platform recovered: {run.recovery.reason}"]
    if status == "recovered":
        return [f"the platform recovered, but was expected not to: {run.recovery.reason}"]
    return [f"the platform was expected to recover, and did not: {run.recovery.reason}"]


def _is_unknown(neighbour: NeighbourVerdict | None) -> bool:
    return neighbour is not None and neighbour.condition == "unknown"


def link_reasons(
    links: Sequence[LinkResult], neighbour: NeighbourVerdict | None, expected: ExpectedVerdict
) -> list[str]:
    """Say which links fired or are unknown, how the neighbour fared, and what was out of order."""
    reasons = _undoubted_link_reasons(links, expected) + _doubted_link_reasons(links)
    if not reasons:
        reasons.append("no link fired")

    if neighbour is not None:
        reasons.append(_neighbour_reason(neighbour, expected))
    return reasons + out_of_order_reasons(links)


def _undoubted_link_reasons(links: Sequence[LinkResult], expected: ExpectedVerdict) -> list[str]:
    reasons = []
    for result in links:
        if _is_doubted_or_crashed(result):
            continue  # A check that raised an error is listed among the verdict's doubts.

        # If only limits count, a run need not wait to see whether the failure outlasts its cause.
        may_be_unknown = result.link == METASTABLE_LINK and expected.limits_only
        if result.status == "fired":
            reasons.append(f"link {result.link} ({result.title}) fired: {result.reason}")
        elif result.status == "unknown" and not may_be_unknown:
            reasons.append(f"link {result.link} ({result.title}) is unknown: {result.reason}")
    return reasons


def _doubted_link_reasons(links: Sequence[LinkResult]) -> list[str]:
    before_doubt = [result.as_measured() for result in links if result.is_doubted]
    fired = [result.link for result in before_doubt if result.status == "fired"]
    quiet = [result.link for result in before_doubt if result.status == "quiet"]

    reasons = []
    if fired:
        reasons.append(f"{format_links(fired)} fired, but a doubt could explain that")
    if quiet:
        reasons.append(f"{format_links(quiet)} stayed quiet, but a doubt could explain that")
    return reasons


def _neighbour_reason(neighbour: NeighbourVerdict, expected: ExpectedVerdict) -> str:
    if neighbour.condition == "unknown":
        state = "the neighbour is unknown"
    else:
        state = f"the neighbour was {neighbour.condition}"

    if _is_neighbour_as_expected(neighbour, expected):
        return f"{state}: {neighbour.reason}"
    return f"{state}, but was expected to be {expected.neighbour}: {neighbour.reason}"


def _is_neighbour_as_expected(
    neighbour: NeighbourVerdict | None, expected: ExpectedVerdict
) -> bool:
    if expected.neighbour == "unasked":
        return True
    return neighbour is not None and neighbour.condition == expected.neighbour


def _is_doubted_or_crashed(result: LinkResult) -> bool:
    return result.is_doubted or CRASHED in result.evidence
