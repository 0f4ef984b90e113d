"""Defines the key figures of a run, such as its lost nodes and failed requests.

The summary, the overview, `lab diff` and the exports all read them here, and so show the same
numbers.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from lab.checkers.links.link_numbers import (
    CONSUL_LINK,
    DEPLOY_LINK,
    FLOOD_LINK,
    NODE_LOSS_LINK,
    VAULT_LINK,
)
from lab.checkers.requests import RequestSummary
from lab.checkers.result import LinkResult
from lab.checkers.verdict import Verdict
from lab.core.formatting import number


@dataclass(frozen=True, slots=True)
class KeyFigures:
    """Holds the key figures, from the end of the steady phase to the end of the run.

    A figure is None if its link could not be judged.

    Args:
        backlog_bytes_max: the largest backlog of logs on all nodes together.
        nodes_lost: the nodes that became NotReady, without those whose kubelet a fault froze.
        consul_ms_p99_steady: the p99 of Consul's reads in the steady phase, as link 6 measures it.
        consul_ms_p99_peak: the highest p99 within 20 s, through the agents or at the servers.
        consul_ms_p99_threshold: the p99 at which link 6 fires.
        consul_failed_share_peak: the highest share of reads within 20 s that failed with an error.
            Such reads have no latency.
        vault_outage_s: the time in which Vault had no active instance, or its logins failed.
        requests, requests_failed: the users' requests.
        requests_ms_p99, requests_ms_p99_steady: their p99, and that of the steady phase.
        deploys, deploys_failed: the canary deploys.
    """

    backlog_bytes_max: float | None
    nodes_lost: int | None
    consul_ms_p99_steady: float | None
    consul_ms_p99_peak: float | None
    consul_ms_p99_threshold: float | None
    consul_failed_share_peak: float | None
    vault_outage_s: float | None
    requests: int | None
    requests_failed: int | None
    requests_ms_p99: float | None
    requests_ms_p99_steady: float | None
    deploys: int | None
    deploys_failed: int | None

    @classmethod
    def from_verdict(cls, verdict: Verdict) -> "KeyFigures":
        """Return the figures of a finished run as they were measured, whatever doubts it has."""
        return cls.from_links(verdict.as_measured().links, verdict.requests)

    @classmethod
    def from_links(
        cls, links: Sequence[LinkResult], requests: RequestSummary | None = None
    ) -> "KeyFigures":
        """Return the figures of a run that may still be in progress."""
        judged = {result.link: result for result in links if result.status in {"fired", "quiet"}}

        def evidence(link: int, name: str) -> Any:
            return judged[link].evidence.get(name) if link in judged else None

        flood = judged.get(FLOOD_LINK)
        lost_nodes = evidence(NODE_LOSS_LINK, "nodes")
        consul = judged.get(CONSUL_LINK)
        consul_steady = consul.steady if consul else None

        users_by_phase = requests.users if requests else {}
        users = users_by_phase.get("after_steady")
        steady_users = users_by_phase.get("steady")

        return cls(
            backlog_bytes_max=flood.peak if flood else None,
            nodes_lost=None if lost_nodes is None else len(lost_nodes),
            consul_ms_p99_steady=consul_steady.high if consul_steady else None,
            consul_ms_p99_peak=consul.peak if consul else None,
            consul_ms_p99_threshold=evidence(CONSUL_LINK, "threshold_ms"),
            consul_failed_share_peak=evidence(CONSUL_LINK, "failed_share_peak"),
            vault_outage_s=evidence(VAULT_LINK, "outage_s"),
            requests=users.n if users else None,
            requests_failed=users.failed if users else None,
            requests_ms_p99=users.latency_ms_p99 if users else None,
            requests_ms_p99_steady=steady_users.latency_ms_p99 if steady_users else None,
            deploys=evidence(DEPLOY_LINK, "deploys"),
            deploys_failed=evidence(DEPLOY_LINK, "failed"),
        )

    def describe_users_p99(self) -> str:
        """Return words such as "1.8 s, against 5 ms at rest"."""
        p99 = number(self.requests_ms_p99, "answer ms")
        if self.requests_ms_p99_steady is None:
            return p99

        steady_p99 = number(self.requests_ms_p99_steady, "answer ms")
        return f"{p99}, against {steady_p99} at rest"
