"""Says the verdict of a run in plain words, for the terminal and the top of the report.

A verdict answers two questions. The first is what the platform did: it held, it deviated, or that
is unknown. The second is whether the experiment expected this, so a collapse can be a pass.
"""

from collections.abc import Sequence

from lab.checkers.links.link_numbers import (
    BALANCER_LINK,
    CONSUL_LINK,
    DEPLOY_LINK,
    EVICTION_LINK,
    NODE_LOSS_LINK,
    VAULT_LINK,
)
from lab.checkers.verdict import Verdict
from lab.core.formatting import join_with_and
from lab.report.lost_lines import has_lost_many_lines, with_lost_lines
from lab.report.recovery_count import has_collapsed
from lab.report.run.actions import follows_disruption

_PART_BY_LINK = {
    NODE_LOSS_LINK: "nodes",
    CONSUL_LINK: "Consul",
    VAULT_LINK: "Vault",
    BALANCER_LINK: "the balancer",
    DEPLOY_LINK: "deploys",
}
_VERB_BY_EXPECTED_VERDICT = {"held": "hold", "deviated": "fail"}
_CLAUSE_BY_EXPECTED_AND_REAL_RECOVERY: dict[tuple[str | None, str | None], str] = {
    ("recovered", "not recovered"): "and the expected recovery did not come",
    ("not recovered", "recovered"): "but recovered, which was not expected",
}


def plain_outcome(verdict: Verdict) -> str:
    """Return what the platform did, such as "collapsed" or "held"."""
    if verdict.verdict == "unknown":
        return "cannot be judged"
    if verdict.expected.limits_only:
        return _limits_outcome(verdict)
    if verdict.verdict == "held":
        return "held"
    return _describe_failure(verdict)


def _describe_failure(verdict: Verdict) -> str:
    is_collapse_certain = has_collapsed(verdict) and not verdict.link(EVICTION_LINK).is_doubted
    is_vault_down = verdict.link(VAULT_LINK).status == "fired"
    if is_vault_down or (is_collapse_certain and not _has_only_moved_pods(verdict)):
        return "collapsed"

    losses = verdict.link(NODE_LOSS_LINK)
    if losses.status != "fired":
        return "left its steady state"
    if "all_app_nodes_lost" in losses.evidence:
        return "lost all of its app nodes"
    return "lost a part of its nodes"


def _has_only_moved_pods(verdict: Verdict) -> bool:
    """Return whether the platform recovered by itself, and could deploy all along."""
    was_helped = verdict.recovery is not None and verdict.recovery.has_acted
    has_recovered = verdict.metastable.recovered_at_s is not None
    return has_recovered and not was_helped and verdict.link(DEPLOY_LINK).status != "fired"


def _limits_outcome(verdict: Verdict) -> str:
    broken = _count_broken_limits(verdict)
    total = len(verdict.limits)
    if total == 1:
        return "broke its limit" if broken else "kept its limit"
    return f"broke {broken} of its {total} limits" if broken else f"kept its {total} limits"


def headline(verdict: Verdict, fixes: Sequence[str] = ()) -> str:
    """Return the first line of a result, such as `With rsyslog, the platform held, as expected.`

    The headline of a collapse names what failed. It leaves out the few log lines that every
    collapse loses with its pods.
    """
    text = _describe_outcome(verdict)
    if fixes:
        text = f"With {join_with_and(fixes)}, {text[0].lower()}{text[1:]}"

    failed_parts = _failed_parts(verdict) if plain_outcome(verdict) == "collapsed" else []
    if not failed_parts:
        return with_lost_lines(text, verdict)

    text = f"{text.removesuffix('.')}: {join_with_and(failed_parts)} failed."
    return with_lost_lines(text, verdict) if has_lost_many_lines(verdict) else text


def _failed_parts(verdict: Verdict) -> list[str]:
    parts = {}
    for link, part in _PART_BY_LINK.items():
        result = verdict.link(link)
        if result.status == "fired" and not follows_disruption(result, verdict.recovery):
            parts[link] = part

    # Link 8 also fires for a stale config that harms nobody, so it yields to clearer failures.
    if VAULT_LINK in parts or DEPLOY_LINK in parts:
        parts.pop(BALANCER_LINK, None)
    return list(parts.values())


def _describe_outcome(verdict: Verdict) -> str:
    if verdict.verdict == "unknown":
        if verdict.is_inconclusive:
            return "This run has no verdict."
        return "The platform broke a limit. Its links have no verdict."

    outcome = f"The platform {plain_outcome(verdict)}"
    if verdict.expectation_unknown:
        return f"{outcome}, but it is unknown whether the run was as expected."
    if verdict.expected.limits_only and (verdict.as_expected or verdict.verdict == "deviated"):
        return f"{outcome}."
    return f"{outcome}, {_compare_with_expectation(verdict)}."


def _compare_with_expectation(verdict: Verdict) -> str:
    """Return the headline's second clause, such as "but was expected to hold"."""
    if verdict.as_expected:
        return "as expected"
    if verdict.verdict != verdict.expected.verdict:
        return f"but was expected to {_VERB_BY_EXPECTED_VERDICT[verdict.expected.verdict]}"

    recoveries = (verdict.expected.recovery, verdict.recovery.status if verdict.recovery else None)
    if recoveries in _CLAUSE_BY_EXPECTED_AND_REAL_RECOVERY:
        return _CLAUSE_BY_EXPECTED_AND_REAL_RECOVERY[recoveries]

    broken = _count_broken_limits(verdict)
    if not broken:
        return "but the run was not as expected"

    conjunction = "but" if verdict.verdict == "held" else "and"
    if broken == 1:
        return f"{conjunction} a limit was broken"
    return f"{conjunction} {broken} limits were broken"


def _count_broken_limits(verdict: Verdict) -> int:
    return sum(limit.status == "broken" for limit in verdict.limits)
