"""Provides verdicts of runs with and without a fix, made from the recorded cascade."""

from lab.checkers.judge import judge
from tests.support.histories import with_link
from tests.support.recordings import recorded, recorded_requests


def with_failures(verdict, requests, deploys):
    """Return a copy in which this many of 1,000 requests and of 100 deploys failed."""
    users = verdict.requests.users["after_steady"].model_copy(
        update={"n": 1000, "failed": requests}
    )
    summary = verdict.requests.model_copy(
        update={"users": verdict.requests.users | {"after_steady": users}}
    )
    return with_link(verdict, 9, evidence={"deploys": 100, "failed": deploys}).model_copy(
        update={"requests": summary}
    )


def with_users_p99(verdict, steady_ms, later_ms):
    """Return a copy in which the users' requests have this p99 in the steady phase and after it."""
    users = dict(verdict.requests.users)
    for phase, p99_ms in (("steady", steady_ms), ("after_steady", later_ms)):
        users[phase] = users[phase].model_copy(update={"latency_ms_p99": p99_ms})
    summary = verdict.requests.model_copy(update={"users": users})
    return verdict.model_copy(update={"requests": summary})


def _quiet_from(first_link, verdict):
    for link in range(first_link, 11):
        verdict = with_link(verdict, link, status="quiet", fired_at_s=None)
    claims = verdict.evidence.claims.model_copy(update={"pods_evicted_share": 0.0})
    return with_failures(verdict, 0, 0).model_copy(
        update={"evidence": verdict.evidence.model_copy(update={"claims": claims})}
    )


COLLAPSE = with_failures(judge(recorded("queries"), recorded_requests("queries")), 230, 13)
NODES_LOST = _quiet_from(4, COLLAPSE)
QUIET = _quiet_from(2, COLLAPSE).model_copy(update={"verdict": "held"})
