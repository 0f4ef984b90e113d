"""Resets the platform before each run: restarts Kafka, Consul and Vault, and replaces the pods.

Consul remembers failed members for 72 hours, and Kafka keeps its topics, so runs that shared them
would not be independent. A reset ends when everything runs: one gossip pool, one leader, all agents
and all pods. Measuring the steady state is then left to the run.

A function that "describes" is a check for `wait_until`: it says what is missing, or returns None.
"""

import contextlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import partial

from tenacity import retry, retry_if_exception_type, stop_after_attempt

from lab.adapters.kube import NAMESPACE, Kube, Object, label_selector
from lab.core.errors import START_OVER, Aborted, LabError, TimedOut, Unavailable
from lab.core.formatting import pluralize
from lab.core.polling import poll
from lab.core.progress import Progress
from lab.experiments.vault import INSTANCE_COUNTS
from lab.logs.containers import refuse_crashing_shipper
from lab.logs.objects import COLLECTOR_NAME
from lab.platform import overlays
from lab.platform.cluster import PlatformCluster
from lab.platform.gossip_pool import CONSUL_SERVERS, alive_members, compare_with_pods
from lab.platform.kube_status import (
    describe_unready_nodes,
    is_pod_ready,
    is_terminating,
    uid_of,
    waiting_reasons,
)
from lab.platform.overlays import Overlay
from lab.platform.redeploy import restore_deployment
from lab.platform.wait import Check, wait_until

SETTLE_TIMEOUT_S = 480.0
"""Starting 50 pods on new nodes takes up to 160 s on 2 cores."""
CORE_RESTART_TIMEOUT_S = 120.0
"""Kafka, Consul and Vault restart within 10 s, or within 30 s on a busy host."""
BALANCER_TIMEOUT_S = 240.0
"""The balancer has all pods within 28 s: Consul's health check passes within 10 s of a pod's start,
and the balancer follows 1 to 3 s later. If it queries a Consul 1.2.2 server that lost its leader,
only a restart of Consul helps."""

SCALE_DOWN_TIMEOUT_S = 5.0
"""A longer wait for the ReplicaSet saves nothing, because the pods' grace period is 5 s."""
SCALE_DOWN_POLL_S = 0.2
DELETE_TRIES = 3
"""On a busy host, deleting 35 pods takes longer than the time-out of one request."""

AGENT_START_BATCH_SIZE = 25
"""Pods with several agents start in batches of this many agents. A joining agent needs a hundred
times the CPU of an idle one, so larger batches get healthy agents marked as failed."""
SPARE_CPU_SHARE_MIN = 1 / 3
"""The lab must have this share of the CPU to spare before more agents start. A settled pool leaves
half of 2 cores, and an overloaded one leaves nothing."""
SPARE_CPU_WINDOW_S = 2.0
IDLE_POOL_TIMEOUT_S = 75.0
"""A pod's ten agents start within 15 s, and are idle members within 27 s. An overloaded pool does
not recover."""

CORE_SERVICE_KINDS = {
    "vault": "statefulsets",
    "balancer": "deployments",
    "consul": "statefulsets",
    "kafka": "statefulsets",
}
"""These services stop in this order. Vault goes before Consul, so that no old instance of Vault
takes the new lock."""
COLLECTOR_DAEMONSET_PATH = f"/apis/apps/v1/namespaces/{NAMESPACE}/daemonsets/{COLLECTOR_NAME}"


class StaleGossipMembers(Aborted):
    """The pool lists failed or departed members. It does so for 72 or 24 hours: too long a wait."""


class PlatformNotReady(TimedOut):
    """A restarted service does not become ready. Restarting it again is faster than waiting."""


def reset_platform(
    cluster: PlatformCluster, kube: Kube, progress: Progress, pods: int, overlay: Overlay
) -> None:
    """Restart the services with the overlay, and start `pods` workload pods without CPU caps.

    A cluster that no run has used keeps its services, if it already has the overlay.

    Raises:
        PlatformNotReady: the services must restart again, on a new cluster if this one is damaged.
        Aborted: the time is up; the message has the last state.
    """
    reset = _Reset(cluster, kube, progress, pods, overlay)
    is_new_overlay = not overlays.is_applied(kube, overlay)
    pristine_pods = cluster.pristine_pods()

    # Pods can only be added, because removing some would leave departed members in the pool.
    if is_new_overlay or pristine_pods is None or pristine_pods > pods:
        reset.restart_services(apply_overlay=is_new_overlay)

    try:
        reset.start_workload()
    except StaleGossipMembers:  # A busy host has evicted pods before the run.
        reset.restart_services(apply_overlay=False)
        reset.start_workload()


def remove_workload(cluster: PlatformCluster, kube: Kube, progress: Progress) -> None:
    """Delete all workload pods, and wait until they are gone. The call is idempotent."""

    def describe_old_pods() -> str | None:
        return _describe_remaining(kube.pods(label_selector("app")))

    delete_workload_pods(cluster, kube)
    wait_until(progress, cluster.clock, "the old pods to end", describe_old_pods, SETTLE_TIMEOUT_S)


def delete_workload_pods(cluster: PlatformCluster, kube: Kube) -> None:
    """Delete all workload pods, without waiting for their end."""

    def describe_kept_pods() -> str | None:
        pods = kube.pods(label_selector("app"))
        return _describe_remaining([pod for pod in pods if not is_terminating(pod)])

    cluster.mark_dirty()  # The marker's number of pods is about to become wrong.
    kube.scale("app", 0)

    # Until the ReplicaSet has seen its new size, it replaces every pod that is deleted.
    with contextlib.suppress(Unavailable):
        poll(cluster.clock, describe_kept_pods, SCALE_DOWN_TIMEOUT_S, SCALE_DOWN_POLL_S)
    _delete_pods(kube, "app")


def describe_missing_pods(kube: Kube, pods: int) -> str | None:
    """Describe the workload's pods, or return None if exactly `pods` exist and all are ready."""
    existing = kube.pods(label_selector("app"))
    refuse_crashing_shipper(existing)

    ready = sum(map(is_pod_ready, existing))
    if ready == pods == len(existing):
        return None
    return f"{ready} of {pods} ready, {len(existing)} exist{waiting_reasons(existing)}"


@dataclass(frozen=True, slots=True)
class _Reset:
    """Carries out the two halves of a reset: `restart_services` and `start_workload`."""

    cluster: PlatformCluster
    kube: Kube
    progress: Progress
    pods: int
    overlay: Overlay

    def restart_services(self, *, apply_overlay: bool) -> None:
        """Remove the workload, and replace the pods of all services."""
        remove_workload(self.cluster, self.kube, self.progress)
        self.cluster.delete_tallies()

        pod_counts = self._pod_counts_by_service()
        old_uids = {uid_of(pod) for pod in self._pods_of(list(pod_counts))}
        if apply_overlay:
            self._stop_services()
            with self.progress.step("Applying the experiment's manifests"):
                restore_deployment(self.kube)
                overlays.apply_overlay(self.overlay, self.kube, self.cluster.apply)
        else:
            for service in pod_counts:
                _delete_pods(self.kube, service)

        check = partial(self._describe_missing_service_pods, pod_counts, old_uids)
        title = "Kafka, Consul, Vault and the balancer to restart"
        self._await_service(title, check, CORE_RESTART_TIMEOUT_S)

    def _pod_counts_by_service(self) -> dict[str, int]:
        """Return the services that the overlay has, in the order of `CORE_SERVICE_KINDS`."""
        counts = {}
        if self.overlay.has_log_collectors:
            counts[COLLECTOR_NAME] = len(self.cluster.app_nodes)
        if self.overlay.consul_and_vault:
            counts["vault"] = INSTANCE_COUNTS[self.overlay.vault]
            counts["balancer"] = 1
            counts["consul"] = CONSUL_SERVERS
        if self.overlay.logging:
            counts["kafka"] = 1
        return counts

    def _stop_services(self) -> None:
        """Delete the services' pods before a new overlay, and wait until their controllers know.

        Otherwise a stateful set would replace them one by one, or use its old template for some.
        """
        # If the lab is killed from here on, the next run applies its overlay again.
        overlays.record_applied(self.kube, overlays.UNFINISHED_ANNOTATION_VALUE)

        self.kube.delete(COLLECTOR_DAEMONSET_PATH)  # Applying an overlay does not delete objects.
        for service, kind in CORE_SERVICE_KINDS.items():
            self.kube.scale(service, 0, kind=kind)
            _delete_pods(self.kube, service)
        self._wait("Kafka, Consul and Vault to stop", self._describe_running_services)

    def _describe_running_services(self) -> str | None:
        pods = self._pods_of([COLLECTOR_NAME, *CORE_SERVICE_KINDS])
        if pods:
            return _describe_remaining(pods)
        names = self.kube.statefulsets_with_pods()
        return ", ".join(f"{name} still counts pods" for name in names) or None

    def _describe_missing_service_pods(
        self, pod_counts: Mapping[str, int], old_uids: set[str]
    ) -> str | None:
        problems = []
        for service, wanted in pod_counts.items():
            new_pods = [pod for pod in self._pods_of([service]) if uid_of(pod) not in old_uids]
            refuse_crashing_shipper(new_pods)
            ready = sum(map(is_pod_ready, new_pods))
            if ready != wanted:
                problems.append(f"{ready} of {wanted} {service} ready{waiting_reasons(new_pods)}")
        return ", ".join(problems) or None

    def _pods_of(self, services: Sequence[str]) -> list[Object]:
        pods = []
        for service in services:
            pods += self.kube.pods(label_selector(service))
        return pods

    def start_workload(self) -> None:
        """Start the workload's pods, and wait until they and all services work together.

        Raises:
            StaleGossipMembers: the pool remembers members that no longer exist.
        """
        self._wait("all nodes to be Ready", partial(describe_unready_nodes, self.kube))
        existing_pods = self.cluster.pristine_pods() or 0
        self.cluster.mark_dirty()

        has_many_agents = self.overlay.agents_per_pod > 1
        if has_many_agents:
            self._start_pods_in_batches(existing_pods)
        self.kube.scale("app", self.pods)

        # Vault is unsealed as soon as Consul has a leader, while the pods start.
        if self.overlay.logging:
            self._wait("Kafka", self._describe_missing_broker)
        if self.overlay.consul_and_vault:
            self._wait("a Consul leader", self._describe_missing_leader)
            self.cluster.unseal_vault(self.progress, self.overlay.vault)
        self._await_pods(pluralize(self.pods, "workload pod"), self.pods)

        if self.overlay.consul_and_vault:
            self._await_one_pool()
            # With no backend wanted, this waits only for an answer.
            self._wait("the load balancer", partial(self._describe_missing_backends, 0))
        if has_many_agents:
            self._await_idle_pool(self.pods)
        if self.overlay.consul_and_vault:
            title = f"{pluralize(self.pods, 'pod')} behind the load balancer"
            check = partial(self._describe_missing_backends, self.pods)
            self._await_service(title, check, BALANCER_TIMEOUT_S)

    def _start_pods_in_batches(self, existing_pods: int) -> None:
        batch_size = max(1, AGENT_START_BATCH_SIZE // self.overlay.agents_per_pod)
        partial_counts = range(existing_pods + batch_size, self.pods, batch_size)

        # The last batch must settle too, because the checks that follow add load to the cluster.
        for count in [*partial_counts, self.pods]:
            self.kube.scale("app", count)
            self._await_pods(f"{count} of {self.pods} workload pods", count)
            self._await_idle_pool(count)

    def _await_pods(self, title: str, count: int) -> None:
        self._wait(title, partial(describe_missing_pods, self.kube, count))

    def _await_one_pool(self) -> None:
        """Wait until the gossip pool has exactly the servers and the pods' agents."""
        agents_per_pod = self.overlay.agents_per_pod
        stale_members: list[str] = []

        def describe_difference() -> str | None:
            pool = compare_with_pods(self.cluster.consul(), self.kube, agents_per_pod)
            if pool.stale_members:
                stale_members.extend(pool.stale_members)
                return None  # Waiting would not help.
            return pool.describe_difference()

        title = f"one pool of {self.pods * agents_per_pod + CONSUL_SERVERS} members"
        self._wait(title, describe_difference)
        if stale_members:
            cause = f"it remembers {', '.join(stale_members)}"
            advice = "run again; if that fails too: " + START_OVER
            raise StaleGossipMembers(f"form {title}", cause, advice)

    def _await_idle_pool(self, pods: int) -> None:
        """Wait until the agents of `pods` pods are members, and leave CPU to spare.

        Raises:
            Aborted: the pool stays overloaded, so measuring it would be worthless.
        """
        agents = pods * self.overlay.agents_per_pod
        check = partial(self._describe_busy_pool, agents)
        try:
            self._wait(f"{agents} agents to settle", check, IDLE_POOL_TIMEOUT_S)
        except Aborted as error:
            # Free the CPU. The API server may not answer now, but the error below matters more.
            with contextlib.suppress(LabError):
                delete_workload_pods(self.cluster, self.kube)
            raise Aborted(
                f"bring up {agents} agents on this machine",
                f"{IDLE_POOL_TIMEOUT_S:.0f} s after their pods were ready: {error.cause}",
                "use fewer agents: --set workload.agents_per_pod=N, or slower gossip: "
                "--set workload.gossip_slowdown=N; if `top` shows much steal time (st), wait: "
                "the hypervisor is busy",
            ) from error

    def _describe_busy_pool(self, agents: int) -> str | None:
        alive_agents = len(alive_members(self.cluster.consul())) - CONSUL_SERVERS
        if alive_agents < agents:
            return f"{alive_agents} of {agents} are members"

        spare = self.cluster.spare_cpu_share(SPARE_CPU_WINDOW_S)
        if spare >= SPARE_CPU_SHARE_MIN:
            return None
        return f"they leave {spare:.0%} of the host's CPU; {SPARE_CPU_SHARE_MIN:.0%} is needed"

    def _describe_missing_broker(self) -> str | None:
        return None if self.cluster.broker_answers(2.0) else "no answer yet"

    def _describe_missing_leader(self) -> str | None:
        return None if self.cluster.consul().leader() else "no leader yet"

    def _describe_missing_backends(self, wanted: int) -> str | None:
        healthy = sum(self.cluster.balancer().backends().values())
        return None if healthy >= wanted else f"{healthy} of {wanted} backends are healthy"

    def _await_service(self, title: str, check: Check, allowed_s: float) -> None:
        """Wait for something that healthy services provide quickly, or raise `PlatformNotReady`."""
        try:
            self._wait(title, check, allowed_s)
        except Aborted as error:
            raise PlatformNotReady(*error.args) from error

    def _wait(self, title: str, check: Check, allowed_s: float = SETTLE_TIMEOUT_S) -> None:
        wait_until(self.progress, self.cluster.clock, title, check, allowed_s)


@retry(
    retry=retry_if_exception_type(Unavailable), stop=stop_after_attempt(DELETE_TRIES), reraise=True
)
def _delete_pods(kube: Kube, service: str) -> None:
    kube.delete_pods(label_selector(service))


def _describe_remaining(pods: Sequence[Object]) -> str | None:
    return f"{len(pods)} left" if pods else None
