"""Implements the steps of `lab up` and `lab down`. Each step is idempotent.

A light cluster is one that a shipper test has started. Its nodes have no images of Consul, Vault and the load balancer.
"""

import contextlib
import hashlib
import json
import re
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from lab.adapters import kube as api
from lab.adapters import shell
from lab.adapters.docker import DEFAULT_CPU_SHARES, Docker
from lab.adapters.kubectl import apply_kustomization, run_kubectl
from lab.agent.priority import CGROUP_NAME
from lab.clusters.kind import engine, host
from lab.clusters.kind.cluster import KindCluster
from lab.core import paths
from lab.core.endpoints import HOST
from lab.core.errors import Aborted, LabError
from lab.core.files import write_atomically
from lab.core.image_names import LIGHT_TAG_SUFFIX
from lab.core.nodes import KUBELET
from lab.core.progress import Progress
from lab.experiments.load import load_experiment
from lab.experiments.runtime import CONTAINERD, NodeRuntime
from lab.platform import overlays
from lab.platform.recreate import needs_recreate
from lab.platform.reset import reset_platform, unready_nodes
from lab.platform.wait import wait_until

READY_TIMEOUT_S = 180.0
"""Becoming ready takes 20 s on 2 idle cores."""
API_POLL_S = 1.0
"""The API server answers about 20 s after kind starts, and is polled at this interval until then."""
HIGH_CPU_SHARES = 16 * DEFAULT_CPU_SHARES
"""The control plane and the core node stand for machines of their own, so they must not wait for the app nodes. While Kafka waits for a
core, the loggers wait for Kafka, and leave their CPU to the kubelets. With cgroup v2, runc turns this into 6 to 9 times a node's weight."""
COLLAPSED_STAMP = "collapsed"
EARLY_KUBECONFIG = paths.STATE / "early-kubeconfig"
ENDPOINTS = {
    "Consul (API and UI)": f"http://{HOST}:{KindCluster.endpoints.consul_servers}/ui/",
    "a pod's Consul agent": f"http://{HOST}:{KindCluster.endpoints.consul_agents}/v1/agent/self",
    "the app": f"http://{HOST}:{KindCluster.endpoints.app}/",
    "the app via HAProxy": f"http://{HOST}:{KindCluster.endpoints.balancer}/",
    "Vault": f"http://{HOST}:{KindCluster.endpoints.vaults[0]}/v1/sys/health",
    "Kafka": f"{HOST}:{KindCluster.endpoints.kafka}",
    "Kubernetes": f"KUBECONFIG={paths.KUBECONFIG}",
    "kubectl": str(paths.cache() / "bin" / "kubectl"),
}


def up(
    progress: Progress,
    cluster: KindCluster,
    runtime: NodeRuntime | None = None,
    first: overlays.Overlay | None = None,
    *,
    light: bool = False,
) -> bool:
    """Start the lab, and return whether anything had to be created.

    The app nodes get this container `runtime`; without one, a running cluster keeps its own. A new cluster gets the overlay `first`, and
    the caller starts its pods. Without one, it gets the platform of `cascade`, so that this run restarts nothing.

    A cluster is recreated if its creation was interrupted, its nodes have stopped (after a reboot or a killed engine), or a run has damaged
    it.

    With `light`, a new cluster is light, so `first` must run neither Consul nor Vault. Without it, a light cluster is recreated.

    Raises:
        Refused: another cluster, not the lab's, has its name.
        Aborted: something did not become ready; the message has the last state.
    """
    host.apply_host_settings(cluster.nodes.transport)
    if why := why_unusable(cluster) or runtime_mismatch(cluster, runtime):
        return recreate(progress, cluster, why, runtime, first, light=light)
    if not light and is_light(cluster.docker):
        return recreate(progress, cluster, "its nodes lack the images of Consul and Vault", runtime, first)
    if cluster.exists():
        with contextlib.closing(cluster.kube()) as kube:
            why = needs_recreate(cluster, kube, progress, keep=True)
            applied = "" if why else overlays.read_applied_annotation(kube)
        if why or applied == overlays.UNFINISHED_ANNOTATION_VALUE:  # There is no Vault to unseal.
            return recreate(progress, cluster, why or "a change of its manifests was interrupted", None, first, light=light)
        if json.loads(applied or "{}").get("consul_and_vault", True):
            cluster.unseal_vault(progress, overlays.vault_storage_of(applied))  # A restarted pod is sealed.
        return False
    cluster.delete_tallies()  # They belong to an earlier cluster.
    cascade = load_experiment("cascade")
    overlay = first or overlays.Overlay.from_experiment(cascade)
    with progress.step(f"Creating a Kubernetes cluster of {len(cluster.roles)} nodes with kind"):
        create_with_manifests(progress, cluster, runtime or CONTAINERD, overlay, light=light)
    if light:  # Kafka is not awaited, because the test restarts it with the shipper's listeners.
        with contextlib.closing(cluster.kube()) as kube:
            wait_until(progress, cluster.clock, "all nodes to be Ready", lambda: unready_nodes(kube), READY_TIMEOUT_S)
    if first is None:
        with progress.step(f"Starting Kafka, Consul, Vault, the load balancer and {cascade.workload.pods} pods"):
            start_pods(progress, cluster, cascade.workload.pods, overlay)
        cluster.mark_pristine(cascade.workload.pods)
    write_atomically(paths.CLUSTER_STAMP, _cluster_stamp(cluster))
    return True


def start_pods(progress: Progress, cluster: KindCluster, pods: int, overlay: overlays.Overlay) -> None:
    """Start the workload on unused services. From now on, these and the control plane get the CPU first."""
    for node in (cluster.control, cluster.core):
        cluster.docker.set_cpu_weight(node, HIGH_CPU_SHARES)
    with contextlib.closing(cluster.kube()) as kube:
        reset_platform(cluster, kube, progress, pods, overlay)


def mark_collapsed() -> None:
    """Make the next command recreate the cluster. After a cascade, that is faster than ending the pods that its nodes have kept."""
    write_atomically(paths.CLUSTER_STAMP, COLLAPSED_STAMP)


def is_up() -> bool:
    """Return whether the lab has a cluster."""
    return engine.find_running_engine() is not None and bool(Docker().nodes())


def is_light(docker: Docker) -> bool:
    """Return whether the lab has a light cluster."""
    return any(docker.inspect(node.name)["Config"]["Image"].endswith(LIGHT_TAG_SUFFIX) for node in docker.nodes())


def why_unusable(cluster: KindCluster) -> str | None:
    """Return why the lab's current cluster cannot be reused, or None if it can or there is none."""
    nodes = cluster.docker.nodes()
    if not nodes:
        return None
    if stopped := [node.name for node in nodes if node.state != "running"]:
        return f"{len(stopped)} of {len(nodes)} nodes are not running"
    if len(nodes) != len(cluster.roles):
        return f"it has {len(nodes)} nodes instead of {len(cluster.roles)}, as in kind-config.yaml"
    if not cluster.kubeconfig.exists():
        return f"{cluster.kubeconfig} is gone"
    stamp = paths.CLUSTER_STAMP.read_text(encoding="ascii") if paths.CLUSTER_STAMP.exists() else ""
    if stamp == COLLAPSED_STAMP:
        return "it lost nodes in the last run"
    return (
        None
        if stamp == _cluster_stamp(cluster)
        else "its creation was interrupted, its nodes were restarted, or kind-config.yaml or the lab has changed"
    )


def runtime_mismatch(cluster: KindCluster, wanted: NodeRuntime | None) -> str | None:
    """Return how the app nodes' container runtime differs from the wanted one, or None if it does not."""
    if wanted is None or not cluster.exists() or (here := cluster.runtime) == wanted:
        return None
    return f"its app nodes have {here.display_name} instead of {wanted.display_name}"


def recreate(
    progress: Progress,
    cluster: KindCluster,
    why: str,
    runtime: NodeRuntime | None = None,
    first: overlays.Overlay | None = None,
    *,
    light: bool = False,
) -> bool:
    """Recreate the cluster, keeping the images and the host's settings. Without `runtime`, the app nodes keep their container runtime."""
    runtime = runtime or cluster.runtime
    with progress.step("Removing the old cluster") as step:
        step.set_detail(why)
        cluster.remove()
    paths.CLUSTER_STAMP.unlink(missing_ok=True)
    return up(progress, cluster, runtime, first, light=light)


def _cluster_stamp(cluster: KindCluster) -> str:
    """Return a hash of configuration and cgroups, and the nodes' ids and start times. They identify a completely created cluster."""
    config = hashlib.sha256(json.dumps([cluster.config.document, CGROUP_NAME, KUBELET]).encode()).hexdigest()
    started = (f"{node.id} {cluster.docker.inspect(node.name)['State']['StartedAt']}" for node in cluster.docker.nodes())
    return "\n".join([config, *started])


def down(progress: Progress, clusters: Sequence[KindCluster]) -> None:
    """Remove these clusters with their network, and undo the changes to the host. Idempotent. The caller removes the state folder and the
    engine.
    """
    with progress.step("Removing the cluster"):
        for cluster in reversed(clusters):
            cluster.remove()
        main = clusters[0]
        main.docker.remove_network()
        if main.docker.has_agent():
            host.restore_host_settings(main.nodes.transport)
        main.docker.remove_agent()
        main.docker.remove_cgroup_parent()


def create_with_manifests(
    progress: Progress, cluster: KindCluster, runtime: NodeRuntime, first: overlays.Overlay, *, light: bool = False
) -> None:
    """Create the cluster. Meanwhile set up the network of booting nodes, and apply the manifests as soon as the API server answers.

    This way the services' pods are already scheduled when the nodes become ready. No workload pod is started.
    """
    connected = applied = False
    with ThreadPoolExecutor(1) as pool:
        creating = pool.submit(cluster.create, progress, runtime, light=light)
        try:
            while not applied and not creating.done():
                cluster.clock.sleep(API_POLL_S)
                with contextlib.suppress(LabError):  # If this is too early, it is retried below.
                    connected = connected or cluster.connect()
                    applied = applied or _apply_manifests_early(cluster, first)
            creating.result()
        except BaseException:  # Ctrl-C does not reach kind, which has its own session
            shell.terminate_all()
            raise
    EARLY_KUBECONFIG.unlink(missing_ok=True)
    with progress.step("Setting up network and manifests"):
        if not connected and not cluster.connect():
            raise Aborted("connect the nodes", "some of them have no address", "lab down && lab up")
        if not applied:
            _apply_manifests(cluster.kubeconfig, first)
        with contextlib.closing(cluster.kube()) as kube:  # The early manifests lack the Secret, and nothing has recorded their objects.
            overlays.apply_overlay(first, kube, cluster.apply if first.components else lambda _: None)
    cluster.mark_pristine(0)


def _apply_manifests_early(cluster: KindCluster, first: overlays.Overlay) -> bool:
    """Apply the manifests with the control plane's credentials, before kind provides others; return False if the API is not up yet."""
    place = cluster.config.api
    if not api.api_server_answers(place):
        return False
    own = cluster.nodes.read(cluster.control, "/etc/kubernetes/admin.conf")
    EARLY_KUBECONFIG.touch(mode=0o600)
    EARLY_KUBECONFIG.write_text(re.sub(r"server: \S+", f"server: {place}", own), encoding="utf-8")
    _apply_manifests(EARLY_KUBECONFIG, first)
    return True


def _apply_manifests(kubeconfig: Path, first: overlays.Overlay) -> None:
    """Apply the lab's manifests and its change to CoreDNS."""
    manifests = paths.project() / "manifests"
    patch = ["patch", "deployment", "coredns", "--namespace", "kube-system", "--patch-file", str(manifests / "coredns-patch.yaml")]
    run_kubectl(kubeconfig, *patch)
    apply_kustomization(kubeconfig, overlays.write_kustomization(first, pods=0))
