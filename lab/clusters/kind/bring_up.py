"""Implements the steps of `lab up` and `lab down`. Each step is idempotent.

`up` reuses the running cluster if it can, and otherwise creates a new one. Its last step writes the
*stamp*, a file that identifies the configuration and the nodes. A cluster whose stamp is missing or
does not match is recreated. If only a run has damaged it, its nodes are kept and wiped
(`lab.clusters.kind.wipe`), which is faster than creating others.

A *light* cluster is one that a shipper test has started. Its nodes have no images of Consul, Vault
and the load balancer.
"""

import contextlib
import hashlib
import json
import math
import re
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from lab.adapters import shell
from lab.adapters.docker import DEFAULT_CPU_SHARES, Docker
from lab.adapters.kube import Kube, api_server_answers
from lab.adapters.kubectl import apply_kustomization, run_kubectl
from lab.agent.priority import CGROUP_NAME
from lab.clusters.kind import engine, host, wipe
from lab.clusters.kind.cluster import KindCluster
from lab.clusters.kind.config import KindConfig, main_config
from lab.core import paths
from lab.core.endpoints import HOST
from lab.core.errors import START_OVER, Aborted, LabError
from lab.core.files import write_atomically
from lab.core.image_names import LIGHT_TAG_SUFFIX
from lab.core.nodes import KUBELET
from lab.core.progress import Progress
from lab.experiments.load import load_experiment
from lab.experiments.runtime import CONTAINERD, NodeRuntime
from lab.platform import overlays
from lab.platform.kube_status import describe_unready_nodes
from lab.platform.overlays import Overlay
from lab.platform.recreate import why_must_recreate
from lab.platform.reset import reset_platform
from lab.platform.wait import wait_until

READY_TIMEOUT_S = 180.0
"""The nodes take 20 s to become Ready on 2 idle cores."""

API_POLL_S = 1.0
"""The API server answers about 20 s after kind starts, and is polled this often until then."""

HIGH_CPU_SHARES = 16 * DEFAULT_CPU_SHARES
"""The control plane and the core node stand for machines of their own, so they must not wait for
the app nodes. While Kafka waits for a core, the loggers wait for Kafka, and leave their CPU to the
kubelets. With cgroup v2, runc turns these shares into 6 to 9 times a node's weight."""

COLLAPSED_MARK = "\ncollapsed"
"""This line is added to the stamp after a run in which the cluster lost nodes."""

EARLY_KUBECONFIG = paths.STATE / "early-kubeconfig"
"""This file holds the control plane's own credentials until kind has written a kubeconfig."""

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
"""`lab up` prints this table, which tells the user how to reach each service."""


def up(
    progress: Progress,
    cluster: KindCluster,
    runtime: NodeRuntime | None = None,
    first: Overlay | None = None,
    *,
    light: bool = False,
) -> bool:
    """Start the lab, and return whether a cluster had to be created.

    A cluster is recreated if its creation was interrupted, its nodes have stopped (after a reboot
    or a killed engine), or a run has damaged it.

    Args:
        progress: shows the steps.
        cluster: the lab's main cluster.
        runtime: the app nodes' container runtime. Without it, a running cluster keeps its own.
        first: the overlay for a new cluster, whose pods the caller then starts. Without it, a new
            cluster gets the platform and the pods of `cascade`, so that this run restarts nothing.
        light: a light cluster is enough, so `first` must run neither Consul nor Vault.

    Raises:
        Refused: another cluster, not the lab's, has the same name.
        Aborted: something did not become ready; the message has the last state.
    """
    host.apply_host_settings(cluster.nodes.transport)

    why = why_unusable(cluster) or runtime_mismatch(cluster, runtime)
    if why:
        return recreate(progress, cluster, why, runtime, first, light=light)
    if not light and is_light(cluster.docker):
        why = "its nodes lack the images of Consul and Vault"
        return recreate(progress, cluster, why, runtime, first)

    if cluster.exists():
        return _reuse_or_recreate(progress, cluster, first, light=light)

    _create(progress, cluster, runtime or CONTAINERD, first, light=light)
    return True


def _reuse_or_recreate(
    progress: Progress, cluster: KindCluster, first: Overlay | None, *, light: bool
) -> bool:
    """Keep a running cluster unless its platform is damaged. Return whether it was recreated."""
    with contextlib.closing(cluster.kube()) as kube:
        why = why_must_recreate(cluster, kube, progress, keep=True)
        applied_overlay = "" if why else overlays.read_applied_annotation(kube)

    if applied_overlay == overlays.UNFINISHED_ANNOTATION_VALUE:  # There is no Vault to unseal.
        why = "a change of its manifests was interrupted"
    if why:
        return recreate(progress, cluster, why, None, first, light=light)

    has_vault = json.loads(applied_overlay or "{}").get("consul_and_vault", True)
    if has_vault:
        # Vault is sealed after a restart of its pod.
        cluster.unseal_vault(progress, overlays.vault_storage_of(applied_overlay))
    return False


def _create(
    progress: Progress,
    cluster: KindCluster,
    runtime: NodeRuntime,
    first: Overlay | None,
    *,
    light: bool,
) -> None:
    with progress.step(f"Creating a Kubernetes cluster of {len(cluster.roles)} nodes with kind"):
        create_with_manifests(progress, cluster, runtime, _first_overlay(first), light=light)
    _finish_new_cluster(progress, cluster, first, light=light)


def _first_overlay(first: Overlay | None) -> Overlay:
    return first or Overlay.from_experiment(load_experiment("cascade"))


def first_pod_count(config: KindConfig) -> int:
    """Return the pods of `cascade`, or their share if the cluster has fewer app nodes.

    The next run on a smaller cluster would otherwise have to replace all pods.
    """
    pods = load_experiment("cascade").workload.pods
    app_nodes = list(config.roles.values()).count("app")
    all_app_nodes = list(main_config().roles.values()).count("app")
    if app_nodes >= all_app_nodes:
        return pods
    return math.ceil(pods * app_nodes / all_app_nodes)


def _finish_new_cluster(
    progress: Progress, cluster: KindCluster, first: Overlay | None, *, light: bool
) -> None:
    """Take the steps that follow the manifests, in a created cluster and in a wiped one."""
    cluster.delete_tallies()  # These counters belong to the pods of an earlier cluster.

    if light:
        # Kafka is not awaited, because the test restarts it with the shipper's listeners.
        with contextlib.closing(cluster.kube()) as kube:
            title = "all nodes to be Ready"
            check = partial(describe_unready_nodes, kube)
            wait_until(progress, cluster.clock, title, check, READY_TIMEOUT_S)

    if first is None:
        pods = first_pod_count(cluster.config)
        with progress.step(f"Starting Kafka, Consul, Vault, the load balancer and {pods} pods"):
            start_pods(progress, cluster, pods, _first_overlay(first))
        cluster.mark_pristine(pods)

    write_atomically(paths.CLUSTER_STAMP, _cluster_stamp(cluster))


def recreate(
    progress: Progress,
    cluster: KindCluster,
    why: str,
    runtime: NodeRuntime | None = None,
    first: Overlay | None = None,
    *,
    light: bool = False,
) -> bool:
    """Replace the cluster with a new one, on the same nodes if they are still the right ones.

    The user sees `why` as the reason. The other arguments and the result are those of `up`.
    """
    runtime = runtime or cluster.runtime  # Only the old nodes know their runtime.
    can_wipe = _has_right_nodes(cluster, runtime, light=light)
    paths.CLUSTER_STAMP.unlink(missing_ok=True)

    if can_wipe:
        try:
            _wipe_with_manifests(progress, cluster, why, _first_overlay(first))
        except LabError as error:  # A node may be too damaged to reboot.
            why = f"the lab could not {error.tried}: {error.cause}"
        else:
            _finish_new_cluster(progress, cluster, first, light=light)
            return True

    with progress.step("Removing the old cluster") as step:
        step.set_detail(why)
        cluster.remove()
    return up(progress, cluster, runtime, first, light=light)


def _has_right_nodes(cluster: KindCluster, runtime: NodeRuntime, *, light: bool) -> bool:
    """Return whether the nodes are running, and are as a new cluster would get them."""
    if not cluster.exists() or _why_nodes_unusable(cluster) or runtime_mismatch(cluster, runtime):
        return False
    return light or not is_light(cluster.docker)


def _wipe_with_manifests(
    progress: Progress, cluster: KindCluster, why: str, overlay: Overlay
) -> None:
    with progress.step("Wiping the cluster") as step:
        step.set_detail(why)
        wipe.wipe(cluster)
        _apply_manifests(cluster.kubeconfig, overlay)
        _record_overlay(cluster, overlay)

        with contextlib.closing(cluster.kube()) as kube:
            check = partial(_describe_missing_nodes, cluster, kube)
            wait_until(progress, cluster.clock, "the nodes to register", check, READY_TIMEOUT_S)


def _describe_missing_nodes(cluster: KindCluster, kube: Kube) -> str | None:
    registered = {node["metadata"]["name"] for node in kube.nodes()}
    return ", ".join(name for name in cluster.roles if name not in registered) or None


def down(progress: Progress, clusters: Sequence[KindCluster]) -> None:
    """Remove the clusters of `open_clusters` and their network, and undo the changes to the host.

    The caller removes the state folder and the engine.
    """
    with progress.step("Removing the cluster"):
        for cluster in reversed(clusters):
            cluster.remove()

        main = clusters[0]
        main.docker.remove_network()

        # The node agent restores the settings, so it is removed only afterwards.
        if main.docker.has_agent():
            host.restore_host_settings(main.nodes.transport)
        main.docker.remove_agent()
        main.docker.remove_cgroup_parent()


def start_pods(progress: Progress, cluster: KindCluster, pods: int, overlay: Overlay) -> None:
    """Put the control plane and the core node first for CPU, and start the platform afresh."""
    for node in (cluster.control, cluster.core):
        cluster.docker.set_cpu_weight(node, HIGH_CPU_SHARES)

    with contextlib.closing(cluster.kube()) as kube:
        reset_platform(cluster, kube, progress, pods, overlay)


def mark_collapsed() -> None:
    """Make the next command recreate the cluster.

    After a cascade, that is faster than ending the pods that the nodes have kept.
    """
    stamp = _read_stamp().removesuffix(COLLAPSED_MARK)
    write_atomically(paths.CLUSTER_STAMP, stamp + COLLAPSED_MARK)


def is_up() -> bool:
    """Return whether an engine is running and has nodes of the lab."""
    return engine.find_running_engine() is not None and bool(Docker().nodes())


def is_light(docker: Docker) -> bool:
    """Return whether the lab has a light cluster."""
    images = (docker.inspect(node.name)["Config"]["Image"] for node in docker.nodes())
    return any(image.endswith(LIGHT_TAG_SUFFIX) for image in images)


def why_unusable(cluster: KindCluster) -> str | None:
    """Return why the lab's current cluster cannot be reused, or None if it can or there is none."""
    if not cluster.docker.nodes():
        return None

    if why := _why_nodes_unusable(cluster):
        return why
    return "it lost nodes in the last run" if _read_stamp().endswith(COLLAPSED_MARK) else None


def _why_nodes_unusable(cluster: KindCluster) -> str | None:
    nodes = cluster.docker.nodes()
    stopped = [node for node in nodes if node.state != "running"]
    if stopped:
        return f"{len(stopped)} of {len(nodes)} nodes are not running"
    if len(nodes) != len(cluster.roles):
        return f"it has {len(nodes)} nodes instead of {len(cluster.roles)}"
    if not cluster.kubeconfig.exists():
        return f"{cluster.kubeconfig} is gone"
    if _read_stamp().removesuffix(COLLAPSED_MARK) != _cluster_stamp(cluster):
        return (
            "its creation was interrupted, its nodes were restarted, "
            "or kind-config.yaml or the lab has changed"
        )
    if not all(map(cluster.docker.has_current_image, cluster.roles)):
        return "the image of a node has been rebuilt"
    return None


def _read_stamp() -> str:
    return paths.CLUSTER_STAMP.read_text(encoding="ascii") if paths.CLUSTER_STAMP.exists() else ""


def runtime_mismatch(cluster: KindCluster, wanted: NodeRuntime | None) -> str | None:
    """Say how the app nodes' container runtime differs from the wanted one, if it does."""
    if wanted is None or not cluster.exists():
        return None

    current = cluster.runtime
    if current == wanted:
        return None
    return f"its app nodes have {current.display_name} instead of {wanted.display_name}"


def _cluster_stamp(cluster: KindCluster) -> str:
    """Return a hash of the configuration and cgroups, followed by each node's id and start time."""
    settings = json.dumps([cluster.config.document, CGROUP_NAME, KUBELET])
    lines = [hashlib.sha256(settings.encode()).hexdigest()]
    for node in cluster.docker.nodes():
        started_at = cluster.docker.inspect(node.name)["State"]["StartedAt"]
        lines.append(f"{node.id} {started_at}")
    return "\n".join(lines)


def create_with_manifests(
    progress: Progress,
    cluster: KindCluster,
    runtime: NodeRuntime,
    overlay: Overlay,
    *,
    light: bool = False,
) -> None:
    """Create the cluster with its network and the overlay's manifests, but no workload pods.

    While kind is still working, the booting nodes get their network, and the manifests are applied
    as soon as the API server answers. This way the services' pods are already scheduled when the
    nodes become Ready.
    """
    is_connected = False
    has_manifests = False
    with ThreadPoolExecutor(1) as pool:
        creation = pool.submit(cluster.create, progress, runtime, light=light)
        try:
            while not has_manifests and not creation.done():
                cluster.clock.sleep(API_POLL_S)
                with contextlib.suppress(LabError):  # An attempt that is too early is repeated.
                    is_connected = is_connected or cluster.connect()
                    has_manifests = _apply_manifests_early(cluster, overlay)
            creation.result()
        except BaseException:
            shell.terminate_all()  # Ctrl-C does not reach kind, which has its own session.
            raise
    EARLY_KUBECONFIG.unlink(missing_ok=True)

    with progress.step("Setting up network and manifests"):
        if not is_connected and not cluster.connect():
            raise Aborted("connect the nodes", "some of them have no address", START_OVER)
        if not has_manifests:
            _apply_manifests(cluster.kubeconfig, overlay)
        _record_overlay(cluster, overlay)


def _record_overlay(cluster: KindCluster, overlay: Overlay) -> None:
    """Complete `_apply_manifests`, which lacks the Secret, and does not record its objects."""
    apply_objects = cluster.apply if overlay.components else lambda _: None
    with contextlib.closing(cluster.kube()) as kube:
        overlays.apply_overlay(overlay, kube, apply_objects)
    cluster.mark_pristine(0)


def _apply_manifests_early(cluster: KindCluster, overlay: Overlay) -> bool:
    """Apply the manifests before kind provides a kubeconfig. Return False if the API is not up."""
    api_url = cluster.config.api
    if not api_server_answers(api_url):
        return False

    admin_kubeconfig = cluster.nodes.read(cluster.control, "/etc/kubernetes/admin.conf")
    local_kubeconfig = re.sub(r"server: \S+", f"server: {api_url}", admin_kubeconfig)
    EARLY_KUBECONFIG.touch(mode=0o600)
    EARLY_KUBECONFIG.write_text(local_kubeconfig, encoding="utf-8")

    _apply_manifests(EARLY_KUBECONFIG, overlay)
    return True


def _apply_manifests(kubeconfig: Path, overlay: Overlay) -> None:
    """Apply the lab's change to CoreDNS, and then its manifests."""
    patch_file = paths.project() / "manifests" / "coredns-patch.yaml"
    coredns = ["deployment", "coredns", "--namespace", "kube-system"]
    run_kubectl(kubeconfig, "patch", *coredns, "--patch-file", str(patch_file))

    apply_kustomization(kubeconfig, overlays.write_kustomization(overlay, pods=0))
