"""Leaves the lab usable after a run: marks a collapsed cluster for removal, and waits until the app answers again."""

import contextlib
from functools import partial
from types import TracebackType
from typing import Self

from lab.adapters.clock import SystemClock
from lab.adapters.kube import Kube
from lab.clusters.kind import bring_up
from lab.clusters.kind.cluster import KindCluster
from lab.clusters.kind.group import ClusterGroup
from lab.core import paths
from lab.core.errors import LabError, Refused, TimedOut, Unavailable
from lab.core.ledger import Ledger
from lab.faults.effects import Effect
from lab.history.history import Event
from lab.live.console import LabConsole
from lab.platform.health import is_only_balancer_stale, why_app_is_down
from lab.platform.priority import prioritized
from lab.platform.wait import wait_until
from lab.runner.lock import run_lock

APP_TIMEOUT_S = 120.0
"""The limit is twice the time that a new cluster takes, so waiting for longer is not worth it."""
CONSUL_RESTART_TIMEOUT_S = 90.0
"""The servers restart within 30 s, and the agents can take a minute to register their services again."""


class Release:
    """Releases the cluster of one run, however the run ends. Its failures are printed, and never hide the run's result.

    `observe` is an observer of the history. Call `end_run` once the history has ended. The end of the block waits for the app, so that
    the report can be written inside it while the platform recovers. It does not wait if a next run will remove the cluster.
    """

    def __init__(self, console: LabConsole, *, has_next_run: bool = False) -> None:
        self._console, self._has_next_run = console, has_next_run
        self._has_started = self._is_past_steady = False
        self._lost_nodes: set[str] = set()
        self._stopped_nodes: set[str] = set()
        self._released: KindCluster | None = None

    def __enter__(self) -> Self:
        return self

    def __exit__(self, _kind: type[BaseException] | None, _error: BaseException | None, _trace: TracebackType | None) -> None:
        if self._released is not None and not Ledger(paths.FAULT_LEDGER_FILE).open_entries():
            # Another run may have the lab by now, or the nodes may be gone.
            with contextlib.suppress(Refused, Unavailable), run_lock(paths.LOCK, SystemClock()), prioritized(self._released):
                await_app(self._console, self._released)

    def observe(self, event: Event) -> None:
        """Note that the run has started, which nodes it stops, and which it lost after its steady phase."""
        self._has_started = True
        if event.kind == "phase":
            self._is_past_steady |= (event["phase"], event["state"]) == ("steady", "end")
        elif event.kind == "node" and self._is_past_steady and event["ready"] != "True":
            self._lost_nodes.add(event["node"])
        elif event.kind == "fault" and Effect.NODES_STOPPED in event.get("effects", ()):
            self._stopped_nodes.update(event["nodes"])

    def end_run(self, cluster: KindCluster) -> None:
        """Make the next run recreate a cluster that lost nodes. A stopped node does not count, because it keeps no evicted pods."""
        if not self._has_started or isinstance(cluster, ClusterGroup):  # The clusters of a group are removed after the run.
            return
        with contextlib.suppress(Refused, OSError), run_lock(paths.LOCK, SystemClock()):  # The next run also checks the cluster itself.
            if lost := self._lost_nodes - self._stopped_nodes:
                bring_up.mark_collapsed()
            self._released = None if lost and self._has_next_run else cluster


def lift_caps(console: LabConsole, cluster: KindCluster) -> None:
    """Remove the caps of the nodes and of Consul's servers, the pods' weight and the pinning. The caller holds the run lock."""
    try:
        if _is_running(cluster):
            cluster.remove_cpu_limits()
    except LabError as error:
        console.text(f"warning: the CPU caps are not lifted: {error.cause or error.tried}; try: lab heal")


def await_app(console: LabConsole, cluster: KindCluster) -> None:
    """Wait until the app answers through the balancer, or print what was last seen. The caller holds the run lock."""
    try:
        if _is_running(cluster):
            with contextlib.closing(cluster.kube()) as kube:
                _await_answer(console, cluster, kube)
    except LabError as error:
        console.text(f"warning: the app does not answer yet: {error.cause or error.tried}; try: lab status, or lab down && lab up")


def _await_answer(console: LabConsole, cluster: KindCluster, kube: Kube) -> None:
    """Restart Consul's servers if only the balancer stays stale, as it can after changes of the leader. They keep their data."""
    check = partial(why_app_is_down, cluster, kube)
    try:
        wait_until(console, cluster.clock, "the app to answer", check, APP_TIMEOUT_S)
    except TimedOut:
        if not is_only_balancer_stale(cluster, kube):
            raise
        cluster.nodes.run(cluster.core, ["pkill", "-KILL", "-x", "consul"])
        wait_until(console, cluster.clock, "the app to answer after a restart of Consul's servers", check, CONSUL_RESTART_TIMEOUT_S)


def _is_running(cluster: KindCluster) -> bool:
    return [node.state for node in cluster.docker.nodes(cluster.name)] == ["running"] * len(cluster.roles)
