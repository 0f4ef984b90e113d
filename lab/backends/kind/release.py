"""Leaves the lab usable after a run, which may have made the platform collapse.

A cluster that has lost nodes is replaced by a new one, which the next run can use at once. It is
marked first, so that the next run replaces it if this one does not. On any other cluster, the lab
waits until the app answers again. A failure here is only printed, and never hides the run's result.
"""

import signal
from contextlib import closing, suppress
from functools import partial
from typing import Self

from lab.adapters.clock import SystemClock
from lab.adapters.kube import Kube
from lab.checkers.poison import PHANTOMS_MIN
from lab.clusters.kind import bring_up
from lab.clusters.kind.cluster import KindCluster
from lab.clusters.kind.group import ClusterGroup
from lab.core import paths
from lab.core.errors import START_OVER, Command, LabError, Refused, TimedOut, Unavailable
from lab.core.ledger import Ledger
from lab.faults.effects import Effect
from lab.history.history import Event
from lab.live.console import LabConsole
from lab.platform.health import is_only_balancer_stale, why_app_is_down
from lab.platform.priority import prioritized
from lab.platform.wait import wait_until
from lab.runner.lock import run_lock

APP_TIMEOUT_S = 120.0
"""This is twice the time that a new cluster takes, so waiting for longer is not worth it."""

CONSUL_RESTART_TIMEOUT_S = 90.0
"""The servers restart within 30 s, and the agents can take a minute to register their services."""


class ClusterRelease:
    """Releases the cluster of one run, however the run ends. Use it as a context manager.

    Register `observe` as an observer of the history, and call `end_run` once the history has ended.
    Only the end of the block waits for a usable lab, so the report can be written inside the block.
    """

    def __init__(self, console: LabConsole, *, has_next_run: bool = False) -> None:
        self._console = console
        self._has_next_run = has_next_run
        self._has_started = False
        self._is_past_steady = False
        self._is_poisoned = False
        self._has_collapsed = False
        self._lost_nodes: set[str] = set()
        self._stopped_nodes: set[str] = set()
        self._cluster_to_await: KindCluster | None = None

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        cluster = self._cluster_to_await
        if cluster is None or Ledger(paths.FAULT_LEDGER_FILE).open_entries():
            return

        # Another run may have the lab by now, or the nodes may be gone.
        with (
            suppress(Refused, Unavailable),
            run_lock(paths.LOCK, SystemClock()),
            prioritized(cluster),
        ):
            if self._has_collapsed:
                _replace_collapsed(self._console, cluster)
            else:
                await_app(self._console, cluster, is_poisoned=self._is_poisoned)

    def observe(self, event: Event) -> None:
        """Note the nodes that the run stops or loses, and whether its pool is poisoned."""
        self._has_started = True
        if event.kind == "phase" and event["phase"] == "steady" and event["state"] == "end":
            self._is_past_steady = True
        elif event.kind == "node" and self._is_past_steady and event["ready"] != "True":
            self._lost_nodes.add(event["node"])
        elif event.kind == "fault" and Effect.NODES_STOPPED in event.get("effects", ()):
            self._stopped_nodes.update(event["nodes"])
        elif event.get("series") == "gossip_phantoms" and event["value"] is not None:
            self._is_poisoned = event["value"] >= PHANTOMS_MIN

    def end_run(self, cluster: KindCluster) -> None:
        """Mark the cluster if it has collapsed, and decide whether to wait for its app."""
        # The clusters of a group are removed after the run.
        if not self._has_started or isinstance(cluster, ClusterGroup):
            return

        # A stopped node does not count as lost, because it keeps no evicted pods.
        self._has_collapsed = bool(self._lost_nodes - self._stopped_nodes)
        # The next run of the same command replaces the cluster itself, with its own manifests.
        is_about_to_be_removed = self._has_collapsed and self._has_next_run

        # The mark may be left out, since the next run also checks the cluster itself.
        with suppress(Refused, OSError), run_lock(paths.LOCK, SystemClock()):
            if self._has_collapsed:
                bring_up.mark_collapsed()
            self._cluster_to_await = None if is_about_to_be_removed else cluster


def _replace_collapsed(console: LabConsole, cluster: KindCluster) -> None:
    """Leave the lab as `lab up` does, or warn. The caller holds the run lock."""
    try:
        if _are_all_nodes_running(cluster):
            bring_up.up(console, cluster)
    except LabError as error:
        problem = error.cause or error.tried
        console.text(
            f"warning: the collapsed cluster is not replaced: {problem}; try: " + Command("lab up")
        )


def lift_caps(console: LabConsole, cluster: KindCluster) -> None:
    """Remove all CPU caps, the pods' weight and the pinning. The caller holds the run lock."""
    try:
        if _are_all_nodes_running(cluster):
            cluster.remove_cpu_limits()
    except LabError as error:
        problem = error.cause or error.tried
        console.text(
            f"warning: the CPU caps are not lifted: {problem}; try: " + Command("lab heal")
        )


def await_app(console: LabConsole, cluster: KindCluster, *, is_poisoned: bool = False) -> None:
    """Wait until the app answers through the balancer, or warn. The caller holds the run lock."""
    try:
        if not _are_all_nodes_running(cluster):
            return

        # The servers of a poisoned pool often deadlock as their leader changes (consul#6852). The
        # agents restart at the same moment, or they would poison the restarted servers again.
        if is_poisoned:
            _restart_consul(cluster, list(cluster.roles))
        with closing(cluster.kube()) as kube:
            _await_answer(console, cluster, kube)
    except LabError as error:
        problem = error.cause or error.tried
        advice = Command("lab status") + ", or " + START_OVER
        console.text(f"warning: the app does not answer yet: {problem}; try: " + advice)


def _await_answer(console: LabConsole, cluster: KindCluster, kube: Kube) -> None:
    check = partial(why_app_is_down, cluster, kube)
    try:
        wait_until(console, cluster.clock, "the app to answer", check, APP_TIMEOUT_S)
    except TimedOut:
        if not is_only_balancer_stale(cluster, kube):
            raise

        # The balancer can stay stale after changes of Consul's leader.
        _restart_consul(cluster, [cluster.core])
        goal = "the app to answer after a restart of Consul's servers"
        wait_until(console, cluster.clock, goal, check, CONSUL_RESTART_TIMEOUT_S)


def _restart_consul(cluster: KindCluster, nodes: list[str]) -> None:
    """Kill Consul in these nodes. The kubelet starts it again, and the servers keep their data."""
    cluster.nodes.signal(nodes, "consul", signal.SIGKILL)


def _are_all_nodes_running(cluster: KindCluster) -> bool:
    nodes = cluster.docker.nodes(cluster.name)
    return len(nodes) == len(cluster.roles) and all(node.state == "running" for node in nodes)
