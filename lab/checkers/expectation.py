"""Compares the results of a run with what its experiment expects, and words the verdict's reasons.

An experiment expects an *answer*: that the platform holds, or that it deviates. It can also expect
that certain *links* (steps of the cascade) fire, that its *neighbour* (a second cluster) is in a
certain state, and that the backlog of logs does not keep growing. Its *limits* (SLOs) must always
be kept. A link is *in doubt* if something other than the experiment could explain its result.
"""

from collections.abc import Sequence

from lab.checkers.crashes import CRASHED
from lab.checkers.doubts.run import MeasuredRun
from lab.checkers.links import log_flood
from lab.checkers.neighbour import NeighbourVerdict
from lab.checkers.order import out_of_order_reasons
from lab.checkers.result import LinkResult
from lab.checkers.verdict import ExpectedVerdict
from lab.core.formatting import format_links, number
from lab.experiments.links import METASTABLE_LINK


def failure_reasons(run: MeasuredRun, expected: ExpectedVerdict) -> list[str]:
    """Name what fails the run whatever its answer is: broken limits and a growing backlog."""
    broken = [limit for limit in run.limits if limit.status == "broken"]
    reasons = [f"the limit {limit.name} was broken: {limit.reason}" for limit in broken]

    growth = log_flood.growth_bytes_per_s(run.links) or 0
    if growth > 0 and not expected.backlog_may_grow:
        rate = number(growth, "B/s")
        reasons.append(
            f"the backlog of logs kept growing by {rate}, so the shippers do not catch up"
        )
    return reasons


def contradicts_expectation(
    links: Sequence[LinkResult], neighbour: NeighbourVerdict | None, expected: ExpectedVerdict
) -> bool:
    """Return whether the links, their order or the neighbour are not as expected, beyond doubt."""
    results = [result for result in links if result.link in expected.links]
    fired = {result.link for result in results if result.status == "fired"}
    in_doubt = {result.link for result in results if _is_in_doubt(result)}
    missed = set(expected.links) - fired - in_doubt
    if missed or out_of_order_reasons(results):
        return True
    return not _is_neighbour_as_expected(neighbour, expected)


def chain_reasons(
    links: Sequence[LinkResult], neighbour: NeighbourVerdict | None, expected: ExpectedVerdict
) -> list[str]:
    """Say which links fired or are unknown, how the neighbour fared, and what was out of order."""
    reasons = _link_reasons(links, expected) + _doubted_link_reasons(links)
    if not reasons:
        reasons.append("no link fired")

    if neighbour is not None:
        reasons.append(_neighbour_reason(neighbour, expected))
    return reasons + out_of_order_reasons(links)


def _link_reasons(links: Sequence[LinkResult], expected: ExpectedVerdict) -> list[str]:
    reasons = []
    for result in links:
        if _is_in_doubt(result):
            continue

        # A run that its limits decide may end before it is known whether a failure lasts.
        may_be_unknown = expected.limits_only and result.link == METASTABLE_LINK
        if result.status == "fired":
            reasons.append(f"link {result.link} ({result.title}) fired: {result.reason}")
        elif result.status == "unknown" and not may_be_unknown:
            reasons.append(f"link {result.link} ({result.title}) is unknown: {result.reason}")
    return reasons


def _doubted_link_reasons(links: Sequence[LinkResult]) -> list[str]:
    doubted = [result.as_measured() for result in links if result.is_doubted]
    fired = [result.link for result in doubted if result.status == "fired"]
    quiet = [result.link for result in doubted if result.status == "quiet"]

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


def _is_in_doubt(result: LinkResult) -> bool:
    return result.is_doubted or CRASHED in result.evidence
