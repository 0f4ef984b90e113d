"""Says the verdict of a run in plain words, for the first line of the terminal's screen and of the report."""

from lab.checkers.verdict import Verdict
from lab.report.recovery_count import VAULT_LINK, has_collapsed

LOST_NODES_LINK = 3
EVICTIONS_LINK = 4


def plain_outcome(verdict: Verdict) -> str:
    """Return what the platform did, such as `collapsed` or `held`."""
    if verdict.expected.limits_only and verdict.verdict != "unknown":
        broken, total = sum(limit.status == "broken" for limit in verdict.limits), len(verdict.limits)
        if total == 1:
            return "broke its limit" if broken else "kept its limit"
        return f"broke {broken} of its {total} limits" if broken else f"kept its {total} limits"
    if verdict.verdict != "deviated":
        return "held" if verdict.verdict == "held" else "cannot be judged"
    is_eviction_doubted = verdict.link(EVICTIONS_LINK).is_doubted
    if verdict.link(VAULT_LINK).status == "fired" or (has_collapsed(verdict) and not is_eviction_doubted):
        return "collapsed"
    return "lost a part of its nodes" if verdict.link(LOST_NODES_LINK).status == "fired" else "left its steady state"


def headline(verdict: Verdict) -> str:
    """Return one sentence, such as `The platform collapsed, as expected.`"""
    if verdict.verdict == "unknown" and not verdict.is_inconclusive:
        return "The platform broke a limit. Its links have no verdict."
    if verdict.verdict == "unknown":
        return "This run has no verdict."
    if verdict.expectation_unknown:
        return f"The platform {plain_outcome(verdict)}, but a doubt leaves open whether the run was as expected."
    missing = " Log lines are missing." if verdict.has_missing_lines else ""
    if verdict.expected.limits_only and (verdict.as_expected or verdict.verdict == "deviated"):
        return f"The platform {plain_outcome(verdict)}.{missing}"
    if verdict.as_expected:
        expectation = "as expected"
    elif verdict.verdict != verdict.expected.verdict:
        expectation = f"but was expected to {'hold' if verdict.expected.verdict == 'held' else 'fail'}"
    elif broken := [limit.name for limit in verdict.limits if limit.status == "broken"]:
        conjunction = "but" if verdict.verdict == "held" else "and"
        expectation = f"{conjunction} {'a limit was' if len(broken) == 1 else f'{len(broken)} limits were'} broken"
    else:
        expectation = "but the run was not as expected"
    return f"The platform {plain_outcome(verdict)}, {expectation}.{missing}"


def verdict_sentence(verdict: Verdict) -> str:
    """Return whether the run passed, as its exit code says, and why."""
    if verdict.is_inconclusive:
        return "The run is inconclusive: it cannot tell whether the platform behaves as expected."
    task = "keep its limits" if verdict.expected.limits_only else {"held": "hold", "deviated": "fail"}[verdict.expected.verdict]
    if verdict.as_expected:
        missing = " Log lines are missing." if verdict.has_missing_lines else ""
        return f"The run passed: the platform was expected to {task}, and it did.{missing}"
    if verdict.verdict in (verdict.expected.verdict, "unknown"):
        return "The run did not pass, for these reasons:"
    return f"The run did not pass: the platform was expected to {task}, but it did not."
