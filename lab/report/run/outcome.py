"""Says the verdict of a run in plain words, for the terminal and the top of the report.

A verdict answers two questions. The first is what the platform did: it held, it deviated, or that
is unknown. The second is whether the experiment expected this, so a collapse can be a pass.
"""

from lab.checkers.links.link_numbers import EVICTION_LINK, NODE_LOSS_LINK, VAULT_LINK
from lab.checkers.verdict import Verdict
from lab.report.recovery_count import has_collapsed

_VERB_BY_EXPECTED_VERDICT = {"held": "hold", "deviated": "fail"}


def plain_outcome(verdict: Verdict) -> str:
    """Return what the platform did, such as "collapsed" or "held"."""
    if verdict.verdict == "unknown":
        return "cannot be judged"
    if verdict.expected.limits_only:
        return _limits_outcome(verdict)
    if verdict.verdict == "held":
        return "held"

    is_collapse_certain = has_collapsed(verdict) and not verdict.link(EVICTION_LINK).is_doubted
    if is_collapse_certain or verdict.link(VAULT_LINK).status == "fired":
        return "collapsed"
    if verdict.link(NODE_LOSS_LINK).status == "fired":
        return "lost a part of its nodes"
    return "left its steady state"


def _limits_outcome(verdict: Verdict) -> str:
    broken = _count_broken_limits(verdict)
    total = len(verdict.limits)
    if total == 1:
        return "broke its limit" if broken else "kept its limit"
    return f"broke {broken} of its {total} limits" if broken else f"kept its {total} limits"


def headline(verdict: Verdict) -> str:
    """Return the first line of a result, such as `The platform collapsed, as expected.`"""
    if verdict.verdict == "unknown":
        if verdict.is_inconclusive:
            return "This run has no verdict."
        return "The platform broke a limit. Its links have no verdict."

    outcome = f"The platform {plain_outcome(verdict)}"
    if verdict.expectation_unknown:
        return f"{outcome}, but it is unknown whether the run was as expected."

    missing_lines = _missing_lines_sentence(verdict)
    if verdict.expected.limits_only and (verdict.as_expected or verdict.verdict == "deviated"):
        return f"{outcome}.{missing_lines}"
    return f"{outcome}, {_compare_with_expectation(verdict)}.{missing_lines}"


def _compare_with_expectation(verdict: Verdict) -> str:
    """Return the headline's second clause, such as "but was expected to hold"."""
    if verdict.as_expected:
        return "as expected"
    if verdict.verdict != verdict.expected.verdict:
        return f"but was expected to {_VERB_BY_EXPECTED_VERDICT[verdict.expected.verdict]}"

    broken = _count_broken_limits(verdict)
    if not broken:
        return "but the run was not as expected"

    conjunction = "but" if verdict.verdict == "held" else "and"
    if broken == 1:
        return f"{conjunction} a limit was broken"
    return f"{conjunction} {broken} limits were broken"


def verdict_sentence(verdict: Verdict) -> str:
    """Say whether the run passed, in agreement with its exit code, and why."""
    if verdict.is_inconclusive:
        return "The run is inconclusive: it cannot tell whether the platform behaves as expected."

    if verdict.expected.limits_only:
        task = "keep its limits"
    else:
        task = _VERB_BY_EXPECTED_VERDICT[verdict.expected.verdict]

    if verdict.as_expected:
        missing_lines = _missing_lines_sentence(verdict)
        return f"The run passed: the platform was expected to {task}, and it did.{missing_lines}"
    if verdict.verdict in (verdict.expected.verdict, "unknown"):
        return "The run did not pass, for these reasons:"
    return f"The run did not pass: the platform was expected to {task}, but it did not."


def _count_broken_limits(verdict: Verdict) -> int:
    return sum(limit.status == "broken" for limit in verdict.limits)


def _missing_lines_sentence(verdict: Verdict) -> str:
    return " Log lines are missing." if verdict.has_missing_lines else ""
