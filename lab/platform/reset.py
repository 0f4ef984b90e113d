"""Resets the cluster before each run: restarts Kafka, Consul and Vault, and replaces the pods.

Consul remembers failed members for 72 hours, and Kafka keeps its topics, so runs that shared them would not be independent. This module
waits for one pool, one leader, all agents and all pods; the run's steady phase then measures the steady state.
"""

import contextlib
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from functools import partial

from tenacity import retry, retry_if_exception_type, stop_after_attempt

from lab.adapters.kube import NAME_LABEL, NAMESPACE, Kube, Object, label_selector
from lab.core.agents import parse_member_name, pod_of_member
from lab.core.errors import Aborted, LabError, TimedOut, Unavailable
from lab.core.formatting import pluralize
from lab.core.polling import poll
from lab.core.progress import Progress
from lab.experiments.vault import DEFAULT_STORAGE, INSTANCE_COUNTS
from lab.logs.containers import refuse_crashing_shipper
from lab.logs.objects import COLLECTOR_NAME
from lab.platform import overlays
from lab.platform.cluster import PlatformCluster
from lab.platform.overlays import Overlay
from lab.platform.redeploy import restore_deployment
from lab.platform.wait import wait_until

SETTLE_TIMEOUT_S = 480.0
"""Starting 50 pods on new nodes takes up to 160 s on 2 cores."""
SCALE_DOWN_TIMEOUT_S, SCALE_DOWN_POLL_S = 5.0, 0.2
"""Chosen: a longer wait for the ReplicaSet saves nothing, because the pods' grace period is 5 s."""
DELETE_TRIES = 3
"""On a busy host, deleting 35 pods takes longer than the time-out of one request."""
AGENT_START_BATCH_SIZE = 25
"""Pods with several agents start in steps of this many agents. A joining agent needs a hundred times the CPU of an idle one, so larger
steps get healthy agents marked as failed.
"""
SPARE_CPU_SHARE, SPARE_CPU_WINDOW_S = 1 / 3, 2.0
"""The lab must have this share of the CPU to spare before more agents start. A settled pool leaves half of 2 cores, and an overloaded one
leaves nothing.
"""
IDLE_POOL_TIMEOUT_S = 75.0
"""A pod's ten agents start within 15 s and are idle members within 27 s. An overloaded pool does not recover."""
CORE_RESTART_TIMEOUT_S = 120.0
"""Kafka, Consul and Vault restart within 10 s, or within 30 s on a busy host."""
BALANCER_TIMEOUT_S = 240.0
"""The balancer has all pods within 28 s. If it queries a Consul 1.2.2 server that lost its leader, only a restart of Consul helps."""
CONSUL_SERVERS = 3
DEPARTED_MEMBER_STATES = ("failed", "left")
CORE_PODS = {"vault": INSTANCE_COUNTS[DEFAULT_STORAGE], "balancer": 1, "consul": CONSUL_SERVERS, "kafka": 1}
"""These services restart before a run, with this many pods, in this order. Vault is deleted before Consul, so that no old instance takes
the new lock.
"""
CORE_KINDS = {"vault": "statefulsets", "balancer": "deployments", "consul": "statefulsets", "kafka": "statefulsets"}
COLLECTOR_DAEMONSET_PATH = f"/apis/apps/v1/namespaces/{NAMESPACE}/daemonsets/{COLLECTOR_NAME}"


class StaleGossipMembers(Aborted):
    """The pool remembers failed members for 72 hours and departed ones for 24 hours, so waiting does not help."""


class PlatformNotReady(TimedOut):
    """The restarted Kafka, Consul, Vault or balancer does not become ready; restarting again is faster than waiting."""


def reset_platform(cluster: PlatformCluster, kube: Kube, progress: Progress, pods: int, overlay: Overlay) -> None:
    """Restart Kafka, Consul and Vault with the overlay, and start `pods` workload pods without CPU caps.

    Raises:
        PlatformNotReady: the services must restart again, and the cluster be recreated if it is damaged.
        Aborted: the time is up; the message has the last state.
    """
    change = not overlays.is_applied(kube, overlay)
    pristine = cluster.pristine_pods()
    if change or pristine is None or pristine > pods:  # removing pods would leave departed members in the pool
        _restart_all(cluster, kube, progress, overlay, change=change)
    try:
        _start_pods(cluster, kube, progress, pods, overlay)
    except StaleGossipMembers:  # a busy host evicted pods before the run
        _restart_all(cluster, kube, progress, overlay, change=False)
        _start_pods(cluster, kube, progress, pods, overlay)


def remove_workload(cluster: PlatformCluster, kube: Kube, progress: Progress) -> None:
    """Remove all workload pods and wait until they are gone. Idempotent."""
    delete_workload_pods(cluster, kube)
    wait_until(
        progress, cluster.clock, "the old pods to end", lambda: _describe_remaining(kube.pods(label_selector("app"))), SETTLE_TIMEOUT_S
    )


def delete_workload_pods(cluster: PlatformCluster, kube: Kube) -> None:
    """Delete all workload pods without waiting for their end."""
    cluster.mark_dirty()  # `_start_pods` starts from no pods
    kube.scale("app", 0)

    def describe_kept() -> str | None:
        return _describe_remaining([pod for pod in kube.pods(label_selector("app")) if "deletionTimestamp" not in pod["metadata"]])

    with contextlib.suppress(Unavailable):  # Until the ReplicaSet has seen its new size, it replaces every pod that is deleted.
        poll(cluster.clock, describe_kept, SCALE_DOWN_TIMEOUT_S, SCALE_DOWN_POLL_S)
    _delete_pods_of_service(kube, "app")


def _start_pods(cluster: PlatformCluster, kube: Kube, progress: Progress, pods: int, overlay: Overlay) -> None:
    wait_until(progress, cluster.clock, "all nodes to be Ready", lambda: unready_nodes(kube), SETTLE_TIMEOUT_S)
    existing = cluster.pristine_pods() or 0
    cluster.mark_dirty()
    # Wait for the last step like for the others: `await_steady` puts more load on the cluster.
    for count in [*_scale_up_steps(existing, pods, overlay.agents_per_pod), pods] if overlay.agents_per_pod > 1 else ():
        kube.scale("app", count)
        wait_until(
            progress, cluster.clock, f"{count} of {pods} workload pods", partial(describe_missing_pods, kube, count), SETTLE_TIMEOUT_S
        )
        _await_idle_pool(cluster, kube, progress, count * overlay.agents_per_pod)
    kube.scale("app", pods)
    await_steady(cluster, kube, progress, pods, overlay)
    if overlay.agents_per_pod > 1:
        _await_idle_pool(cluster, kube, progress, pods * overlay.agents_per_pod)
    if overlay.consul_and_vault:
        title = f"{pluralize(pods, 'pod')} behind the load balancer"
        _await_service(cluster, progress, title, lambda: _describe_missing_backends(cluster, pods), BALANCER_TIMEOUT_S)


def _await_idle_pool(cluster: PlatformCluster, kube: Kube, progress: Progress, agents: int) -> None:
    """Wait until this many agents are members and leave CPU to spare: measurements of an overloaded pool would be worthless.

    Raises:
        Aborted: the pool stays busy; its pods are deleted, to free the CPU.
    """

    def check() -> str | None:
        if missing := _describe_missing_agents(cluster, agents):
            return missing
        spare = cluster.spare_cpu_share(SPARE_CPU_WINDOW_S)
        return None if spare >= SPARE_CPU_SHARE else f"they leave {spare:.0%} of the host's CPU; {SPARE_CPU_SHARE:.0%} is needed"

    try:
        wait_until(progress, cluster.clock, f"{agents} agents to settle", check, IDLE_POOL_TIMEOUT_S)
    except Aborted as error:
        with contextlib.suppress(LabError):  # the API server may not answer now; the error below matters more
            delete_workload_pods(cluster, kube)
        raise Aborted(
            f"bring up {agents} agents on this machine",
            f"{IDLE_POOL_TIMEOUT_S:.0f} s after their pods were ready: {error.cause}",
            "use fewer agents: --set workload.agents_per_pod=N, or slower gossip: "
            "--set workload.gossip_slowdown=N; if `top` shows much steal time (st), wait: the hypervisor is busy",
        ) from error


def _scale_up_steps(existing: int, pods: int, agents_per_pod: int) -> Sequence[int]:
    """Return the intermediate numbers of pods between `existing` and `pods`, excluding both."""
    more = max(1, AGENT_START_BATCH_SIZE // agents_per_pod)
    return range(existing + more, pods, more)


def await_steady(cluster: PlatformCluster, kube: Kube, progress: Progress, pods: int, overlay: Overlay) -> None:
    """Wait for Kafka, a Consul leader, an unsealed Vault, `pods` running pods, the load balancer, and one gossip pool that has exactly
    the pods' agents and the servers.

    Vault is unsealed as soon as Consul has a leader, while the pods start.

    Raises:
        StaleGossipMembers: the pool remembers other members.
        Aborted: the time is up.
    """
    if overlay.logging:
        wait_until(progress, cluster.clock, "Kafka", lambda: None if cluster.broker_answers(2.0) else "no answer yet", SETTLE_TIMEOUT_S)
    if overlay.consul_and_vault:
        wait_until(
            progress, cluster.clock, "a Consul leader", lambda: None if cluster.consul().leader() else "no leader yet", SETTLE_TIMEOUT_S
        )
        cluster.unseal_vault(progress, overlay.vault)
    wait_until(progress, cluster.clock, pluralize(pods, "workload pod"), lambda: describe_missing_pods(kube, pods), SETTLE_TIMEOUT_S)
    if not overlay.consul_and_vault:
        return
    stale: list[str] = []

    def check() -> str | None:
        missing, stale[:] = _membership_differences(cluster, kube, overlay.agents_per_pod)
        return None if stale else missing

    title = f"one pool of {pods * overlay.agents_per_pod + CONSUL_SERVERS} members"
    wait_until(progress, cluster.clock, title, check, SETTLE_TIMEOUT_S)
    if stale:
        raise StaleGossipMembers(f"form {title}", f"it remembers {', '.join(stale)}", "run again; if that fails too: lab down && lab up")
    wait_until(progress, cluster.clock, "the load balancer", lambda: _describe_missing_backends(cluster, 0), SETTLE_TIMEOUT_S)


def unready_nodes(kube: Kube) -> str | None:
    """Return the names of the nodes that are not Ready, separated by commas, or None if all are."""
    return ", ".join(node["metadata"]["name"] for node in kube.nodes() if not is_ready(node)) or None


def _membership_differences(cluster: PlatformCluster, kube: Kube, agents_per_pod: int) -> tuple[str | None, list[str]]:
    """Describe how the pool differs from the expected members, and list its members that no longer exist.

    In a pod with several agents, an agent that died during the start counts as gone once its replacement is a member; until then there may
    be too many members. An agent marked as failed without a replacement may still be alive.
    """
    labels = {pod["metadata"]["name"]: pod["metadata"]["labels"].get(NAME_LABEL) for pod in kube.pods()}
    wanted = {pod: agents_per_pod if label == "app" else 1 for pod, label in labels.items() if label in {"app", "consul"}}
    members = cluster.consul().members()
    alive = Counter(pod_of_member(name) for name, state in members.items() if state == "alive")
    absent = sum(max(0, agents - alive[pod]) for pod, agents in wanted.items())
    newest: dict[tuple[str, int], int] = {}
    for who in map(parse_member_name, members):
        newest[who.pod, who.slot] = max(who.generation, newest.get((who.pod, who.slot), 0))
    replaced = {name for name in members if (who := parse_member_name(name)).generation < newest[who.pod, who.slot]}
    foreign = {name for name, state in members.items() if pod_of_member(name) not in wanted or (state != "alive" and name in replaced)}
    surplus = sum(max(0, alive[pod] - agents) for pod, agents in wanted.items())
    if not absent and not foreign and not surplus:
        return None, []
    text = f"{alive.total()} alive, {absent} missing, {len(foreign) + surplus} unexpected"
    return text, sorted(name for name in foreign if members[name] in DEPARTED_MEMBER_STATES)


def _restart_all(cluster: PlatformCluster, kube: Kube, progress: Progress, overlay: Overlay, *, change: bool) -> None:
    """Replace all pods. With `change`, apply the overlay first."""
    remove_workload(cluster, kube, progress)
    cluster.delete_tallies()
    wanted = _core_services(cluster, overlay)
    old = {uid_of(pod) for name in wanted for pod in kube.pods(label_selector(name))}
    if change:
        _apply_overlay(cluster, kube, progress, overlay)
    else:
        for name in wanted:
            _delete_pods_of_service(kube, name)
    _await_service(
        cluster,
        progress,
        "Kafka, Consul, Vault and the balancer to restart",
        lambda: _describe_missing_core_pods(kube, old, wanted),
        CORE_RESTART_TIMEOUT_S,
    )


def _await_service(cluster: PlatformCluster, progress: Progress, title: str, check: Callable[[], str | None], allowed_s: float) -> None:
    """Wait for something that healthy services provide quickly.

    Raises:
        PlatformNotReady: the time is up.
    """
    try:
        wait_until(progress, cluster.clock, title, check, allowed_s)
    except Aborted as error:
        raise PlatformNotReady(*error.args) from error


def _core_services(cluster: PlatformCluster, overlay: Overlay) -> dict[str, int]:
    """Return the number of pods of each service that restarts before a run, in the order of deletion."""
    core = {**CORE_PODS, "vault": INSTANCE_COUNTS[overlay.vault]} if overlay.consul_and_vault else {"kafka": 1}
    if not overlay.logging:
        del core["kafka"]
    return {COLLECTOR_NAME: len(cluster.app_nodes), **core} if overlay.has_log_collectors else core


@retry(retry=retry_if_exception_type(Unavailable), stop=stop_after_attempt(DELETE_TRIES), reraise=True)
def _delete_pods_of_service(kube: Kube, name: str) -> None:
    """Delete the pods of a service, with retries for a busy API server."""
    kube.delete_pods(label_selector(name))


def _apply_overlay(cluster: PlatformCluster, kube: Kube, progress: Progress, overlay: Overlay) -> None:
    """Apply another overlay to the cluster.

    All pods are deleted first, and their controllers must have noticed it. Otherwise a stateful set would replace them one by one, or
    create some from the old template.
    """

    def left() -> str | None:
        pods = _describe_remaining([pod for name in (COLLECTOR_NAME, *CORE_PODS) for pod in kube.pods(label_selector(name))])
        return pods or ", ".join(f"{name} still counts pods" for name in kube.statefulsets_with_pods()) or None

    # If the lab is killed from here on, the next run applies its overlay again.
    overlays.record_applied(kube, overlays.UNFINISHED_ANNOTATION_VALUE)
    kube.delete(COLLECTOR_DAEMONSET_PATH)  # applying an overlay does not delete objects
    for name in CORE_PODS:
        kube.scale(name, 0, kind=CORE_KINDS[name])
        _delete_pods_of_service(kube, name)
    wait_until(progress, cluster.clock, "Kafka, Consul and Vault to stop", left, SETTLE_TIMEOUT_S)
    with progress.step("Applying the experiment's manifests"):
        restore_deployment(kube)
        overlays.apply_overlay(overlay, kube, cluster.apply)


def _describe_missing_core_pods(kube: Kube, old: set[str], wanted: Mapping[str, int]) -> str | None:
    missing = []
    for name, number in wanted.items():
        new = [pod for pod in kube.pods(label_selector(name)) if uid_of(pod) not in old]
        refuse_crashing_shipper(new)
        if (ready := sum(map(pod_ready, new))) != number:
            missing.append(f"{ready} of {number} {name} ready{waiting_reasons(new)}")
    return ", ".join(missing) or None


def waiting_reasons(pods: Sequence[Object]) -> str:
    """Return the reasons why containers of these pods are waiting, such as CrashLoopBackOff, in brackets."""
    states = [container["state"] for pod in pods for container in pod["status"].get("containerStatuses", [])]
    reasons = {state["waiting"].get("reason", "waiting") for state in states if "waiting" in state}
    return f" ({', '.join(sorted(reasons))})" if reasons else ""


def describe_missing_pods(kube: Kube, pods: int) -> str | None:
    """Describe the workload pods, or return None if exactly this many exist and are ready."""
    existing = kube.pods(label_selector("app"))
    refuse_crashing_shipper(existing)
    ready = sum(pod_ready(pod) for pod in existing)
    return None if ready == pods == len(existing) else f"{ready} of {pods} ready, {len(existing)} exist{waiting_reasons(existing)}"


def _describe_missing_agents(cluster: PlatformCluster, agents: int) -> str | None:
    alive = sum(state == "alive" for state in cluster.consul().members().values()) - CONSUL_SERVERS
    return None if alive >= agents else f"{alive} of {agents} are members"


def _describe_missing_backends(cluster: PlatformCluster, pods: int) -> str | None:
    """Describe how many pods the balancer lacks. Consul's health check passes within 10 s of a pod's start, and the balancer follows 1
    to 3 s later.
    """
    live = sum(cluster.balancer().backends().values())
    return None if live >= pods else f"{live} of {pods} backends are healthy"


def _describe_remaining(pods: Sequence[Object]) -> str | None:
    return f"{len(pods)} left" if pods else None


def uid_of(pod: Object) -> str:
    """Return the pod's uid."""
    return str(pod["metadata"]["uid"])


def pod_ready(pod: Object) -> bool:
    """Return whether the pod is Ready and not being deleted."""
    return "deletionTimestamp" not in pod["metadata"] and is_ready(pod)


def is_ready(item: Object) -> bool:
    """Return whether the pod or node has the condition Ready."""
    return any((entry["type"], entry["status"]) == ("Ready", "True") for entry in item.get("status", {}).get("conditions", []))
