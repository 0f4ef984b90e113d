"""Creates, connects and removes one kind cluster in this machine's container engine.

The lab's main cluster and its small neighbours are instances of the same class, with different configurations.
"""

import contextlib
import os
import shutil
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from tenacity import retry, retry_if_exception_type, stop_after_attempt

from lab.adapters import forwarder, local_processes, shell
from lab.adapters.clock import NodesClock
from lab.adapters.docker import CLUSTER, Docker
from lab.adapters.node_agent import NodeAgent
from lab.agent.commands import Handlers
from lab.clusters.kind import cgroup_parent, engine, failed_start, host, network, node_images
from lab.clusters.kind.config import NEIGHBOURS_MAX, KindConfig, main_config, neighbour_config
from lab.core import paths
from lab.core.clock import Clock
from lab.core.endpoints import TUNNELED_CONSUL_PORT, Endpoints
from lab.core.errors import LabError, Refused, Unavailable
from lab.core.nodes import CAP_PERIOD_S, Nodes, Transport, in_parallel
from lab.core.progress import Progress
from lab.experiments.runtime import CONTAINERD, NodeRuntime, runtime_of_image
from lab.platform.cluster import ManagedCluster

CREATE_TIMEOUT_S = 300.0
"""Seven nodes take 40 s on 2 idle cores, and four times as long on a busy machine."""
EXPORT_LOGS_TIMEOUT_S = 30.0
"""Chosen: the error waits for the logs, and kind writes each file as soon as it has it."""
AGENTS_NODE_PORT = 30501
"""This is the NodePort of the service for the pods' Consul agents (manifests/workload)."""
CONSUL_NODE_PORT = 30500
"""This is the NodePort of the service for Consul's servers (manifests/core)."""
DELETE_TRIES = 5
"""The engine waits 10 s for a killed container, and a starved node can take longer."""


class KindCluster(ManagedCluster):
    """Manages a kind cluster, whose nodes are containers.

    Args:
        docker: the engine.
        agent: the node agent of that engine.
        clock: for all durations.
        config: kind's configuration.
    """

    def __init__(self, docker: Docker, agent: Transport, clock: Clock, config: KindConfig) -> None:
        self.docker = docker
        self.config = config
        kubeconfig = paths.KUBECONFIG if config.name == CLUSTER else paths.STATE / f"{config.name}.kubeconfig"
        super().__init__(config.name, kubeconfig, config.roles, Nodes(agent, self._node_ids), clock)

    def exists(self) -> bool:
        """Return whether the engine has any of the cluster's nodes."""
        return bool(self.docker.nodes(self.name))

    @property
    def cores(self) -> int:
        return int(self.docker.info()["NCPU"])

    @property
    def runtime(self) -> NodeRuntime:
        """Return the container runtime of the app nodes, or the default if there are none."""
        images = {node.name: node.image for node in self.docker.nodes(self.name)}
        return next(
            (runtime_of_image(self.docker.inspect(name)["Config"]["Image"]) for name in self.app_nodes if name in images), CONTAINERD
        )

    @property
    def agents_port(self) -> int:
        """Return the port on 127.0.0.1 that leads to the Consul agent of some pod."""
        return self.config.ports[AGENTS_NODE_PORT]

    def create(self, progress: Progress, runtime: NodeRuntime = CONTAINERD, *, light: bool = False) -> None:
        """Create the cluster on the lab's network, with `light` from the light node images. If that fails, it is removed.

        Raises:
            Refused: another cluster, not the lab's, has this name.
            LabError: kind failed, or a kubelet keeps exiting; the message has the cause, and the folder with the nodes' logs.
        """
        if strangers := self.docker.foreign_nodes(self.name):
            raise Refused(
                f"create the cluster {self.name}",
                f"another cluster has this name; its nodes are {', '.join(node.name for node in strangers)}",
                f"if you do not need it: kind delete cluster --name {self.name}",
            )
        bridge = self.docker.ensure_network(network.SUBNET)
        log = paths.cache() / "logs" / f"kind-create{self.name.removeprefix(CLUSTER)}.log"
        log.unlink(missing_ok=True)
        layout = self.config.with_runtime(runtime).with_counters(self.docker.counters_folder())
        config = (layout.with_light_images() if light else layout).write()
        with progress.step(f"kind create cluster {self.name}", CREATE_TIMEOUT_S) as step:
            step.set_detail(f"log {log}")
            try:
                self._run_kind_create(config, bridge, log)
            except Exception:
                self.remove()
                raise

    def _run_kind_create(self, config: Path, bridge: str, log: Path) -> None:
        """Run kind, and end it as soon as a kubelet keeps exiting, because kubeadm would wait four minutes for that kubelet."""
        argv = [require_kind_binary(), "create", "cluster", "--retain", "--config", str(config), "--kubeconfig", str(self.kubeconfig)]
        # With any such variable kind adds its own exceptions to the proxies that the docker command gives to every container.
        direct = ",".join(filter(None, [os.environ.get("NO_PROXY") or os.environ.get("no_proxy"), host.LAB_ADDRESS_RANGE]))
        path = cgroup_parent.path_for_kind(self.docker.cgroup_parent())
        variables = {"KIND_EXPERIMENTAL_DOCKER_NETWORK": bridge, "NO_PROXY": direct, "PATH": path}
        try:
            with failed_start.watch_kubelets(self.nodes, list(self.roles), self._kill_kind_create) as kubelet_error:
                shell.run(argv, timeout_s=CREATE_TIMEOUT_S, log=log, env=variables)
        except LabError as failed:
            output = log.read_text(errors="replace") if log.exists() else ""
            cause = kubelet_error.result() if kubelet_error.done() else failed_start.kind_error(output)
            if not cause and not isinstance(failed, Unavailable):  # kind was interrupted, so nobody waits for the logs.
                raise
            raise self._error_with_node_logs(cause or failed.cause, log) from failed

    def _error_with_node_logs(self, cause: str, log: Path) -> LabError:
        """Save the nodes' logs beside kind's own, and return the error of the failed start."""
        folder, nodes = log.with_name(f"{log.stem}-nodes"), self.docker.nodes(self.name)
        shutil.rmtree(folder, ignore_errors=True)
        with contextlib.suppress(LabError):  # kind fails if a node has stopped, but writes what it can read.
            shell.run([require_kind_binary(), "export", "logs", "--name", self.name, str(folder)], timeout_s=EXPORT_LOGS_TIMEOUT_S)
        if stopped := next((node.name for node in nodes if node.state == "exited"), None):
            cause += f"\n{failed_start.stopped_node_error(stopped, folder)}"
        node_logs = f", and the nodes' logs in {folder}" if folder.exists() else ""
        return LabError(f"create the cluster {self.name}", cause.replace("\n", "\n         "), f"lab doctor; read {log}{node_logs}")

    def remove(self) -> None:
        """Remove the cluster and keep the network. Idempotent.

        Raises:
            LabError: a node still exists after `DELETE_TRIES`; the message has the engine's answer.
        """
        self._kill_kind_create()
        forwarder.stop(self.name)
        for node in self.docker.nodes(self.name):
            self.docker.cap(node.name, 0)
        self._delete_nodes()
        self.nodes.clear_id_cache()
        self.kubeconfig.unlink(missing_ok=True)

    @retry(retry=retry_if_exception_type(LabError), stop=stop_after_attempt(DELETE_TRIES), reraise=True)
    def _delete_nodes(self) -> None:
        nodes = self.docker.nodes(self.name)
        for node in nodes:
            with contextlib.suppress(LabError):  # Few nodes need this, and the engine's own error says more.
                self.nodes.send(Handlers.thaw, node=node.id)
        if nodes:
            shell.run(["docker", "rm", "--force", "--volumes", *(node.id for node in nodes)], timeout_s=120)

    def _kill_kind_create(self) -> None:
        for pid in self.kind_create_pids():
            local_processes.kill_process_tree(pid)

    def kind_create_pids(self) -> list[int]:
        """Return the pids of the lab's `kind create cluster` for this cluster. They can outlive a killed lab and keep creating nodes."""
        create = [str(_kind_binary_path()), "create", "cluster"]
        return list(local_processes.find_by_command_line(lambda argv: argv[:3] == create and str(self.kubeconfig) in argv))

    def connect(self, others: Sequence["KindCluster"] = ()) -> bool:
        """Set up the nodes' network, and the routes between this cluster's pods and those of other clusters.

        Returns:
            False if some of its nodes have no address yet.
        """
        addresses = self.docker.node_addresses(self.name)
        if not all(addresses.get(name) for name in self.roles):
            return False
        self.forward_ports()
        network.configure_nodes(self.nodes, addresses, self.pod_cidrs, self.config.networking["serviceSubnet"])
        for other in others:
            network.add_routes(self.nodes, list(self.roles), other.routes())
            network.add_routes(other.nodes, list(other.roles), self.routes())
        return True

    def forward_ports(self) -> None:
        """Forward the cluster's ports to the local 127.0.0.1, unless the engine shares this network. Idempotent."""
        if _engine_shares_network():
            return
        published = self.docker.published_ports(self.name)
        routes = [str(port) for port in published]
        if self.endpoints.consul_servers in published:
            core_address = self.docker.node_addresses(self.name)[self.core]
            routes.append(f"{TUNNELED_CONSUL_PORT}:{core_address}:{CONSUL_NODE_PORT}")
        forwarder.start(self.name, routes, self.clock)

    def load_endpoints(self) -> Endpoints:
        """Return the ports for the load generator.

        Its blocking queries avoid the port forwarding of an engine that is elsewhere, because Colima's fails at about 1,000 connections.
        """
        if _engine_shares_network():
            return self.endpoints
        return replace(self.endpoints, consul_servers=TUNNELED_CONSUL_PORT)

    def disconnect(self, others: Sequence["KindCluster"]) -> None:
        """Remove the routes to this cluster, which may be gone already, from the nodes of other clusters."""
        cidrs = [*self.pod_cidrs.values(), self.config.networking["serviceSubnet"]]
        for other in others:
            network.remove_routes(other.nodes, list(other.roles), cidrs)

    @property
    def pod_cidrs(self) -> dict[str, str]:
        """Return the pod CIDR of each node."""
        return network.assign_pod_cidrs(list(self.roles), self.config.networking["podSubnet"])

    def routes(self) -> dict[str, str]:
        """Return the next hop for each of the cluster's address ranges. Any node forwards the service range."""
        addresses = self.docker.node_addresses(self.name)
        served = (self.nodes_with_role("core") or self.nodes_with_role("app"))[0]
        return {
            **{cidr: addresses[node] for node, cidr in self.pod_cidrs.items()},
            self.config.networking["serviceSubnet"]: addresses[served],
        }

    def cap(self, cores: Mapping[str, float], period_s: float = CAP_PERIOD_S) -> None:
        """Set the caps through the engine, and then exactly in the cgroup, because runc's systemd driver rounds them up to 0.01 core."""

        def set_cap(node: str) -> None:
            self.docker.cap(node, cores[node], period_s)
            if cores[node]:
                self.nodes.write_cap(node, cores[node], period_s)

        in_parallel(cores, set_cap)

    def pin_node(self, node: str, number: int | None, count: int = 1) -> None:
        """Pin the node in its cgroup and through the engine. Otherwise systemd undoes the pinning with the next `docker update`."""
        super().pin_node(node, number, count)
        if number is not None or self.docker.inspect(node)["HostConfig"]["CpusetCpus"]:
            self.docker.set_cpus(node, self.nodes.cpu_settings(node).cpus)

    def running_nodes(self) -> list[str]:
        return [node.name for node in self.docker.nodes(self.name) if node.state == "running"]

    def freeze(self, nodes: Sequence[str]) -> None:
        in_parallel(nodes, self.docker.pause)

    def has_image(self, tag: str, roles: Sequence[str], image_id: str) -> bool:
        """Return whether all nodes with these roles have this build of the image."""
        return all(node_images.has_image(self.nodes, node, node_images.EngineImage(tag, image_id)) for node in self.nodes_with_role(*roles))

    def load_image(self, progress: Progress, tag: str, roles: Sequence[str], image: Callable[[], str]) -> None:
        self.load_images(progress, [node_images.EngineImage(tag, image())], roles)

    def load_images(self, progress: Progress, images: Sequence[node_images.EngineImage], roles: Sequence[str]) -> None:
        """Load several images at once into the nodes with these roles that do not have them."""
        runtimes = {name: self.runtime if role == "app" else CONTAINERD for name, role in self.roles.items() if role in roles}
        node_images.load_into_nodes(progress, self.nodes, runtimes, images)

    def _node_ids(self) -> dict[str, str]:
        return {node.name: node.id for node in self.docker.nodes(self.name)}


def _engine_shares_network() -> bool:
    """Return whether the lab's bridge is in this process's network namespace. The answer is only valid while the bridge exists."""
    return forwarder.is_port_free(0, network.GATEWAY)


def open_clusters() -> list[KindCluster]:
    """Open the main cluster and its possible neighbours. They share one connection to the node agent.

    A forwarder of ports that has ended, with a laptop's sleep for example, is started again.

    Raises:
        Refused: no container engine answers.
    """
    if engine.find_running_engine() is None:
        raise Refused("reach the lab", "no container engine is running", "lab up")
    docker = Docker()
    agent = NodeAgent(docker)
    configs = [main_config(), *map(neighbour_config, range(NEIGHBOURS_MAX))]
    clock = NodesClock(agent)
    clusters = [KindCluster(docker, agent, clock, config) for config in configs]
    with contextlib.suppress(Unavailable):  # Healing and removal must work without the ports.
        clusters[0].forward_ports()
    return clusters


def open_main() -> KindCluster:
    """Open the main cluster. The watchdog calls this by name."""
    return open_clusters()[0]


def require_kind_binary() -> str:
    """Return the path of the pinned kind program in the cache.

    Raises:
        Unavailable: it has not been built.
    """
    built = _kind_binary_path()
    if not built.is_file():
        raise Unavailable("find kind", f"no {built}", "make images")
    return str(built)


def _kind_binary_path() -> Path:
    return paths.cache() / "bin" / "kind"
