"""Creates, connects and removes one kind cluster, whose nodes are containers of the engine.

Some experiments add small *neighbour* clusters beside the lab's main cluster. All are instances of
`KindCluster` with different configurations. They share the Docker network and the *node agent*, a
privileged container through which the lab reads and changes the nodes.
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
from lab.clusters.kind.node_images import EngineImage
from lab.core import paths
from lab.core.clock import Clock
from lab.core.endpoints import TUNNELED_CONSUL_PORT, Endpoints
from lab.core.errors import Command, LabError, Refused, Unavailable
from lab.core.nodes import CAP_PERIOD_S, Nodes, Transport, in_parallel
from lab.core.progress import Progress
from lab.experiments.runtime import CONTAINERD, NodeRuntime, runtime_of_image
from lab.platform.cluster import ManagedCluster

CREATE_TIMEOUT_S = 300.0
"""Seven nodes take 40 s on 2 idle cores, and four times as long on a busy machine."""

EXPORT_LOGS_TIMEOUT_S = 30.0
"""Chosen: the error waits for the logs, and kind writes each file as soon as it has it."""

DELETE_TRIES = 5
"""The engine waits 10 s for a killed container, and a starved node can take longer."""

AGENTS_NODE_PORT = 30501
"""This is the NodePort of the service for the pods' Consul agents (manifests/workload)."""

CONSUL_NODE_PORT = 30500
"""This is the NodePort of the service for Consul's servers (manifests/core)."""


class KindCluster(ManagedCluster):
    """Manages one kind cluster. An instance can exist before its nodes do.

    Args:
        docker: the client of the engine.
        agent: the connection to the node agent of that engine.
        clock: measures all durations.
        config: kind's configuration of this cluster.
    """

    def __init__(self, docker: Docker, agent: Transport, clock: Clock, config: KindConfig) -> None:
        self.docker = docker
        self.config = config

        if config.name == CLUSTER:
            kubeconfig = paths.KUBECONFIG
        else:
            kubeconfig = paths.STATE / f"{config.name}.kubeconfig"
        super().__init__(config.name, kubeconfig, config.roles, Nodes(agent, self._node_ids), clock)

    def exists(self) -> bool:
        """Return whether the engine has any of the cluster's nodes."""
        return bool(self.docker.nodes(self.name))

    def exists_or_is_starting(self) -> bool:
        return self.exists() or bool(self.kind_create_pids())

    def running_nodes(self) -> list[str]:
        return [node.name for node in self.docker.nodes(self.name) if node.state == "running"]

    @property
    def cores(self) -> int:
        return int(self.docker.info()["NCPU"])

    @property
    def runtime(self) -> NodeRuntime:
        """Return the container runtime of the app nodes, or the default if none exists."""
        existing = {node.name for node in self.docker.nodes(self.name)}
        for name in self.app_nodes:
            if name in existing:
                return runtime_of_image(self.docker.inspect(name)["Config"]["Image"])
        return CONTAINERD

    @property
    def agents_port(self) -> int:
        """Return the port on 127.0.0.1 that leads to the Consul agent of some pod."""
        return self.config.ports[AGENTS_NODE_PORT]

    @property
    def pod_cidrs(self) -> dict[str, str]:
        """Return the address range of each node's pods, by the node's name."""
        return network.assign_pod_cidrs(list(self.roles), self.config.pod_subnet)

    def _node_ids(self) -> dict[str, str]:
        return {node.name: node.id for node in self.docker.nodes(self.name)}

    # Creation and removal

    def create(
        self, progress: Progress, runtime: NodeRuntime = CONTAINERD, *, light: bool = False
    ) -> None:
        """Create the cluster on the lab's network, and remove it again if that fails.

        With `light`, the nodes' images hold neither Consul, Vault nor the load balancer.

        Raises:
            Refused: another cluster, not the lab's, has this name.
            LabError: kind failed, or a kubelet keeps exiting. The message has the cause, and the
                folder with the nodes' logs.
        """
        foreign_nodes = [node.name for node in self.docker.foreign_nodes(self.name)]
        if foreign_nodes:
            raise Refused(
                f"create the cluster {self.name}",
                f"another cluster has this name; its nodes are {', '.join(foreign_nodes)}",
                "if you do not need it: " + Command(f"kind delete cluster --name {self.name}"),
            )

        bridge = self.docker.ensure_network(network.SUBNET)
        log = paths.cache() / "logs" / f"kind-create{self.name.removeprefix(CLUSTER)}.log"
        log.unlink(missing_ok=True)

        config = self.config.with_runtime(runtime).with_counters(self.docker.counters_folder())
        if light:
            config = config.with_light_images()
        config_file = config.write()

        with progress.step(f"kind create cluster {self.name}", CREATE_TIMEOUT_S) as step:
            step.set_detail(f"log {log}")
            try:
                self._run_kind_create(config_file, bridge, log)
            except Exception:
                self.remove()
                raise

    def _run_kind_create(self, config_file: Path, bridge: str, log: Path) -> None:
        # With --retain, kind keeps the nodes after a failure, so that their logs can be saved.
        argv = [require_kind_binary(), "create", "cluster", "--retain"]
        argv += ["--config", str(config_file), "--kubeconfig", str(self.kubeconfig)]
        env = {
            "KIND_EXPERIMENTAL_DOCKER_NETWORK": bridge,
            "NO_PROXY": _proxy_exceptions(),
            "PATH": cgroup_parent.path_with_wrapper(self.docker.cgroup_parent()),
        }

        # kubeadm would wait four minutes for a kubelet that keeps exiting, so kind is ended early.
        watch = failed_start.watch_kubelets(self.nodes, list(self.roles), self._kill_kind_create)
        try:
            with watch as kubelet_error:
                shell.run(argv, timeout_s=CREATE_TIMEOUT_S, log=log, env=env)
        except LabError as error:
            output = log.read_text(errors="replace") if log.exists() else ""
            if kubelet_error.done():
                cause = kubelet_error.result()
            else:
                cause = failed_start.kind_error(output)

            if not cause and not isinstance(error, Unavailable):
                raise  # kind was interrupted, so nobody waits for the logs.
            raise self._error_with_node_logs(cause or error.cause, log) from error

    def _error_with_node_logs(self, cause: str, log: Path) -> LabError:
        """Save the nodes' logs beside kind's own, and return the error of the failed start."""
        folder = log.with_name(f"{log.stem}-nodes")
        stopped = [node.name for node in self.docker.nodes(self.name) if node.state == "exited"]

        shutil.rmtree(folder, ignore_errors=True)
        # kind fails if a node has stopped, but still writes what it can read.
        with contextlib.suppress(LabError):
            argv = [require_kind_binary(), "export", "logs", "--name", self.name, str(folder)]
            shell.run(argv, timeout_s=EXPORT_LOGS_TIMEOUT_S)

        if stopped:
            cause += f"\n{failed_start.stopped_node_error(stopped[0], folder)}"
        aligned_cause = cause.replace("\n", "\n" + " " * len("  cause: "))

        advice = Command("lab doctor") + f"; read {log}"
        if folder.exists():
            advice += f", and the nodes' logs in {folder}"
        return LabError(f"create the cluster {self.name}", aligned_cause, advice)

    def remove(self) -> None:
        """Remove the cluster if it exists, and keep the network.

        Raises:
            LabError: a node still exists after `DELETE_TRIES`; the message has the engine's answer.
        """
        self._kill_kind_create()
        forwarder.stop(self.name)

        for node in self.docker.nodes(self.name):
            self.docker.cap(node.name, cores=0)  # This removes the node's CPU cap.
        self._delete_nodes()

        self.nodes.clear_id_cache()
        self.kubeconfig.unlink(missing_ok=True)

    @retry(
        retry=retry_if_exception_type(LabError), stop=stop_after_attempt(DELETE_TRIES), reraise=True
    )
    def _delete_nodes(self) -> None:
        node_ids = [node.id for node in self.docker.nodes(self.name)]
        if not node_ids:
            return

        # A killed runc can leave a cgroup frozen, and with cgroup v1 its node cannot be removed.
        for node_id in node_ids:
            # Few nodes need thawing, and if one does, the engine's own error says more.
            with contextlib.suppress(LabError):
                self.nodes.send(Handlers.thaw, node=node_id)
        shell.run(["docker", "rm", "--force", "--volumes", *node_ids], timeout_s=120)

    def kind_create_pids(self) -> list[int]:
        """Return the pids of the lab's `kind create cluster` for this cluster.

        Such a process can outlive a killed lab, and keep creating nodes.
        """
        command = [str(_kind_binary_path()), "create", "cluster"]

        def creates_this_cluster(argv: Sequence[str]) -> bool:
            return argv[:3] == command and str(self.kubeconfig) in argv

        return list(local_processes.find_by_command_line(creates_this_cluster))

    def _kill_kind_create(self) -> None:
        for pid in self.kind_create_pids():
            local_processes.kill_process_tree(pid)

    # Network

    def connect(self, others: Sequence["KindCluster"] = ()) -> bool:
        """Set up the nodes' network, and the routes in both directions to the other clusters.

        Returns:
            False if some node has no address yet. Nothing is changed in that case.
        """
        addresses = self.docker.node_addresses(self.name)
        if not all(addresses.get(name) for name in self.roles):
            return False

        self.forward_ports()
        network.configure_nodes(self.nodes, addresses, self.pod_cidrs, self.config.service_subnet)
        for cluster in others:
            network.add_routes(self.nodes, list(self.roles), cluster.routes())
            network.add_routes(cluster.nodes, list(cluster.roles), self.routes())
        return True

    def disconnect(self, others: Sequence["KindCluster"]) -> None:
        """Remove the routes to this cluster, which may be gone already, from the other clusters."""
        cidrs = [*self.pod_cidrs.values(), self.config.service_subnet]
        for cluster in others:
            network.remove_routes(cluster.nodes, list(cluster.roles), cidrs)

    def routes(self) -> dict[str, str]:
        """Return the next hop, a node's address, for each of the cluster's address ranges."""
        addresses = self.docker.node_addresses(self.name)
        next_hops = {cidr: addresses[node] for node, cidr in self.pod_cidrs.items()}

        # Any node forwards the service range.
        workers = self.nodes_with_role("core") or self.nodes_with_role("app")
        next_hops[self.config.service_subnet] = addresses[workers[0]]
        return next_hops

    def forward_ports(self) -> None:
        """Forward the cluster's ports to 127.0.0.1 if the engine is elsewhere. Idempotent."""
        if _engine_shares_network():
            return

        published = self.docker.published_ports(self.name)
        routes = [str(port) for port in published]
        if self.endpoints.consul_servers in published:
            # `load_endpoints` uses this second route, which leads straight to the core node.
            core_address = self.docker.node_addresses(self.name)[self.core]
            routes.append(f"{TUNNELED_CONSUL_PORT}:{core_address}:{CONSUL_NODE_PORT}")
        forwarder.start(self.name, routes, self.clock)

    def load_endpoints(self) -> Endpoints:
        """Return the ports for the load generator.

        Its blocking queries avoid the port forwarding of an engine that is elsewhere, because
        Colima's fails at about 1,000 connections.
        """
        if _engine_shares_network():
            return self.endpoints
        return replace(self.endpoints, consul_servers=TUNNELED_CONSUL_PORT)

    # CPU

    def cap(self, cores: Mapping[str, float], period_s: float = CAP_PERIOD_S) -> None:
        """Limit each named node to its number of cores. A cap of 0 removes the limit."""

        def cap_node(node: str) -> None:
            self.docker.cap(node, cores[node], period_s)
            # runc's systemd driver rounds a cap up to 0.01 core, so write the exact value as well.
            if cores[node]:
                self.nodes.write_cap(node, cores[node], period_s)

        in_parallel(cores, cap_node)

    def pin_node(self, node: str, number: int | None, count: int = 1) -> None:
        super().pin_node(node, number, count)

        # Unless the engine knows of the pinning, systemd undoes it with the next `docker update`.
        if number is not None or self.docker.inspect(node)["HostConfig"]["CpusetCpus"]:
            self.docker.set_cpus(node, self.nodes.cpu_settings(node).cpus)

    def freeze(self, nodes: Sequence[str]) -> None:
        in_parallel(nodes, self.docker.pause)

    # Images

    def has_image(self, tag: str, roles: Sequence[str], image_id: str) -> bool:
        """Return whether all nodes with these roles have this build of the image."""
        image = EngineImage(tag, image_id)
        names = self.nodes_with_role(*roles)
        return all(node_images.has_image(self.nodes, name, image) for name in names)

    def load_image(
        self, progress: Progress, tag: str, roles: Sequence[str], image: Callable[[], str]
    ) -> None:
        self.load_images(progress, [EngineImage(tag, image())], roles)

    def load_images(
        self, progress: Progress, images: Sequence[EngineImage], roles: Sequence[str]
    ) -> None:
        """Load several images at once into those nodes with these roles that lack them."""
        runtimes = {}
        for name, role in self.roles.items():
            if role in roles:
                runtimes[name] = self.runtime if role == "app" else CONTAINERD
        node_images.load_into_nodes(progress, self.nodes, runtimes, images)


def open_clusters() -> list[KindCluster]:
    """Return the main cluster and then its possible neighbours, whether they exist or not.

    Raises:
        Refused: no container engine answers.
    """
    if engine.find_running_engine() is None:
        raise Refused("reach the lab", "no container engine is running", Command("lab up"))

    docker = Docker()
    agent = NodeAgent(docker)
    configs = [main_config(), *map(neighbour_config, range(NEIGHBOURS_MAX))]
    clock = NodesClock(agent)
    clusters = [KindCluster(docker, agent, clock, config) for config in configs]

    # The forwarder may have ended, with a laptop's sleep for example. But healing and removal must
    # also work without the ports.
    with contextlib.suppress(Unavailable):
        clusters[0].forward_ports()
    return clusters


def open_main() -> KindCluster:
    """Return the main cluster. The watchdog finds this function by its name."""
    return open_clusters()[0]


def require_kind_binary() -> str:
    """Return the path of the pinned kind program in the cache.

    Raises:
        Unavailable: kind has not been built.
    """
    binary = _kind_binary_path()
    if not binary.is_file():
        raise Unavailable("find kind", f"no {binary}", "make images")
    return str(binary)


def _kind_binary_path() -> Path:
    return paths.cache() / "bin" / "kind"


def _proxy_exceptions() -> str:
    """Return NO_PROXY for kind: the user's exceptions, if any, and the lab's address range.

    The docker command gives its proxies to every container. With any such variable set, kind adds
    its own exceptions to them.
    """
    users_exceptions = os.environ.get("NO_PROXY") or os.environ.get("no_proxy")
    if users_exceptions:
        return f"{users_exceptions},{host.LAB_ADDRESS_RANGE}"
    return host.LAB_ADDRESS_RANGE


def _engine_shares_network() -> bool:
    """Return whether the lab's bridge is in this process's network namespace.

    Only there can a socket be bound to the bridge's address. The answer is valid only while the
    bridge exists.
    """
    return forwarder.is_port_free(0, network.GATEWAY)
