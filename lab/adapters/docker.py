"""Wraps docker-py to manage the lab's nodes, their CPU caps, the node agent's container and the network.

It uses the engine of `lab.adapters.engine_address`.
"""

from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any, Final

import requests
import urllib3
from docker import APIClient
from docker.errors import APIError, DockerException, ImageNotFound, NotFound
from docker.transport import UnixHTTPAdapter
from docker.types import IPAMConfig, IPAMPool

from lab.adapters.engine_address import address
from lab.agent.priority import CGROUP_NAME
from lab.core.errors import Refused, Unavailable
from lab.core.nodes import CAP_PERIOD_S

CLUSTER: Final = "cascade-lab"
NETWORK: Final = "cascade-lab"
"""A new network gets this name. An existing network is recognized by its label alone, whatever its name."""
AGENT_CONTAINER: Final = "cascade-lab-node-agent"
"""This is the name of the node agent's container."""
AGENT_IMAGE: Final = "cascade-lab/node-agent:1"
AGENT_VOLUME: Final = "cascade-lab-node-agent"
"""The agent stores its undo records in this volume, which only users of the engine can write to. The app nodes mount a folder of it for
their pods' counters."""
UNDO_MOUNT_PATH: Final = "/var/lib/lab-agent"
"""The volume is mounted here; the path equals `lab.agent.undo.UNDO_DIR`."""
CONTAINERS_MOUNT_PATH: Final = "/var/lib/lab-engine/containers"
"""The engine's container metadata is mounted here; the path equals `lab.agent.nodes.DOCKER_CONTAINERS_DIR`."""
CGROUPS_MOUNT: Final = "/sys/fs/cgroup:/sys/fs/cgroup"
_KIND_CLUSTER_LABEL: Final = "io.x-k8s.kind.cluster"
"""kind marks a cluster's containers with this label (kind pkg/cluster/internal/providers/docker/constants.go)."""
_ROLE_LABEL: Final = "io.x-k8s.kind.role"
_PART_OF_LABEL: Final = "app.kubernetes.io/part-of=cascade-lab"
"""Everything that the lab creates in the engine has this label, and nothing else is used or removed. kind's nodes cannot have it, but
their network does."""

_REQUEST_TIMEOUT_S: Final = 30.0
"""This limits one request. Starting a container takes seconds on a busy host."""
DEFAULT_CPU_SHARES: Final = 1024
"""This is the engine's default CPU weight for a container."""
AGENT_CPU_SHARES: Final = 64 * DEFAULT_CPU_SHARES
"""The agent outweighs seven nodes together."""


_REMOVE_CGROUP_SCRIPT: Final = """
name=${0#/}
for group in /sys/fs/cgroup/$name /sys/fs/cgroup/*/$name; do
  [ -d "$group" ] || continue
  find "$group" -name cgroup.procs -exec cat {} + | grep -q . && exit
  [ -e "$group/memory.force_empty" ] && echo 0 > "$group/memory.force_empty"
  find "$group" -depth -type d -exec rmdir {} +
done
case $name in *.slice) nsenter --target=1 --mount systemctl stop "$name";; esac
"""
"""On cgroup v1 the file cache of an ended container would keep the group in the kernel, so it is emptied first."""


@dataclass(frozen=True, slots=True)
class NodeContainer:
    """Describes the container of one Kubernetes node.

    Args:
        name: name of the container and of the Kubernetes node.
        id: full container id.
        role: `control-plane` or `worker`.
        state: running, paused, exited, ...
        image: its name in the engine.
    """

    name: str
    id: str
    role: str
    state: str
    image: str


class _SharedPoolAdapter(UnixHTTPAdapter):
    """Share one connection pool: docker-py opens a connection for each new URL, and over SSH each one is a login."""

    def get_connection(self, url: Any, proxies: Any = None) -> Any:  # noqa: ARG002
        return super().get_connection("http+docker://localhost")


class Docker:
    """Sends requests to the container engine's API.

    Raises:
        Refused: no engine answers.
    """

    def __init__(self, base_url: str | None = None, *, timeout_s: float = _REQUEST_TIMEOUT_S) -> None:
        try:
            self._api = APIClient(base_url or address().unencrypted_host, version="auto", timeout=timeout_s)  # type: ignore[arg-type]
        except DockerException as error:
            raise Refused("reach the container engine", str(error), "lab doctor") from error
        if not base_url and address().unencrypted_host != address().host:
            self._api.mount("http+docker://", _SharedPoolAdapter(f"http+{address().unencrypted_host}"))

    def info(self) -> dict[str, Any]:
        """Return the output of `docker info`, with the `Components` of `docker version`."""
        with _translate_errors("ask the engine about itself"):
            return {**self._api.info(), "Components": self._api.version().get("Components")}

    def nodes(self, cluster: str = CLUSTER) -> list[NodeContainer]:
        """Return the node containers of a lab cluster, running or not, sorted by name. A cluster outside the lab's network is not the
        lab's, even if it has the same name.

        Raises:
            Unavailable: the engine does not answer or reports an error. The same applies to all methods.
        """
        return _parse_nodes(container for container, address in self._containers_of_cluster(cluster) if address is not None)

    def foreign_nodes(self, cluster: str = CLUSTER) -> list[NodeContainer]:
        """Return the node containers of a cluster with the lab's name that the lab did not create."""
        return _parse_nodes(container for container, address in self._containers_of_cluster(cluster) if address is None)

    def _containers_of_cluster(self, cluster: str) -> list[tuple[dict[str, Any], str | None]]:
        """Return the node containers of all clusters with this name, each with its address on the lab's network, or None if it is not on
        it.
        """
        with _translate_errors("list the lab's nodes"):
            containers = self._api.containers(all=True, filters={"label": f"{_KIND_CLUSTER_LABEL}={cluster}"})
            networks = self._lab_networks() if containers else []
        return [(container, _container_address(container, networks)) for container in containers]

    def _lab_networks(self) -> list[str]:
        """Return the names of the lab's networks."""
        return [str(network["Name"]) for network in self._api.networks(filters={"label": _PART_OF_LABEL})]

    def inspect(self, container: str) -> dict[str, Any]:
        """Return the engine's full description of a container."""
        with _translate_errors(f"inspect {container}"):
            return dict(self._api.inspect_container(container))

    def cap(self, container: str, cores: float, period_s: float = CAP_PERIOD_S) -> None:
        """Limit the container to `cores`, on average over each period; 0 removes the limit."""
        period_us = round(period_s * 1e6)
        with _translate_errors(f"cap {container} at {cores:g} cores"):
            self._api.update_container(container, cpu_period=period_us, cpu_quota=round(cores * period_us) if cores else -1)

    def set_cpus(self, container: str, cpus: Sequence[int]) -> None:
        """Let the container run only on these cores."""
        with _translate_errors(f"set the cores of {container}"):
            self._api.update_container(container, cpuset_cpus=",".join(map(str, cpus)))

    def set_cpu_weight(self, container: str, shares: int) -> None:
        """Set the container's CPU weight."""
        with _translate_errors(f"set the CPU weight of {container} to {shares}"):
            self._api.update_container(container, cpu_shares=shares)

    def ensure_agent(self) -> str:
        """Start the container of the node agent unless it is running, and return its name.

        A container of another version is replaced, unless a process has a session with it: that may be a run with an active
        fault. The container has a high CPU weight, so that it answers while the nodes use all cores.

        Raises:
            Unavailable: its image is missing, or it does not start.
            Refused: somebody else has a volume with its name.
        """
        with _translate_errors("start the node agent"):
            image = self._api.inspect_image(AGENT_IMAGE)["Id"]  # type: ignore[no-untyped-call]
            for there in self._agent_containers():
                details = self._api.inspect_container(there["Id"])
                has_volume = any(mount.get("Name") == AGENT_VOLUME for mount in there["Mounts"])
                fits = there["ImageID"] == image and has_volume and CGROUP_NAME in details["HostConfig"]["CgroupParent"]
                if there["State"] == "running" and (fits or details["ExecIDs"]):
                    return AGENT_CONTAINER
                self._api.remove_container(there["Id"], force=True)
            labels = dict([_PART_OF_LABEL.split("=")])
            if _lacks_lab_label(self._api.create_volume(AGENT_VOLUME, labels=labels)):  # The engine returns an existing volume.
                raise Refused(f"make the volume {AGENT_VOLUME}", "somebody else has one with this name", f"docker volume rm {AGENT_VOLUME}")
            settings = self._api.create_host_config(
                privileged=True,
                pid_mode="host",
                network_mode="host",
                userns_mode="host",  # An engine with userns-remap refuses privileged containers without this.
                cpu_shares=AGENT_CPU_SHARES,
                cgroup_parent=self.cgroup_parent(),
                binds=[
                    f"{AGENT_VOLUME}:{UNDO_MOUNT_PATH}",
                    f"{self._api.info()['DockerRootDir']}/containers:{CONTAINERS_MOUNT_PATH}:ro",
                    CGROUPS_MOUNT,
                ],
                init=True,
            )
            argv = ["sleep", "infinity"]
            made = self._api.create_container(
                image, argv, name=AGENT_CONTAINER, labels=labels, host_config={**settings, "CgroupnsMode": "host"}
            )
            self._api.start(made["Id"])
        return AGENT_CONTAINER

    def cgroup_parent(self) -> str:
        """Return the cgroup for the lab's containers, in the form that the engine's cgroup driver needs."""
        with _translate_errors("ask the engine about itself"):
            return f"{CGROUP_NAME}.slice" if self._api.info().get("CgroupDriver") == "systemd" else f"/{CGROUP_NAME}"

    def remove_cgroup_parent(self) -> None:
        """Remove the cgroup of the lab's containers, which the engine leaves behind. One that still has a container stays."""
        with _translate_errors("remove the lab's cgroup"):
            self._run_privileged(["sh", "-c", _REMOVE_CGROUP_SCRIPT, self.cgroup_parent()], pid_mode="host", binds=[CGROUPS_MOUNT])

    def offers_device(self, path: str) -> bool | None:
        """Return whether a privileged container gets this device, or None if the node agent's image is not there to try it with."""
        with _translate_errors(f"look for {path} in a container"):
            return {0: True, 1: False}.get(self._run_privileged(["test", "-c", path]))

    def _run_privileged(self, argv: Sequence[str], **host_config: Any) -> int:
        """Run a program in a container of the node agent's image, and return its exit code, or -1 if the image is missing."""
        settings = self._api.create_host_config(privileged=True, network_mode="none", userns_mode="host", **host_config)
        try:
            self._api.inspect_image(AGENT_IMAGE)  # type: ignore[no-untyped-call]
        except ImageNotFound:
            return -1
        labels = dict([_PART_OF_LABEL.split("=")])
        made = self._api.create_container(AGENT_IMAGE, list(argv), labels=labels, host_config={**settings, "CgroupnsMode": "host"})["Id"]
        try:
            self._api.start(made)
            return int(self._api.wait(made, timeout=round(_REQUEST_TIMEOUT_S))["StatusCode"])
        finally:
            self._api.remove_container(made, force=True)

    def has_agent(self) -> bool:
        """Return whether the node agent's container or volume exists."""
        with _translate_errors("look for the node agent"):
            return bool(self._agent_containers() or self._lab_volumes())

    def counters_folder(self) -> str:
        """Return the folder on the engine's machine that app nodes mount and the agent reads (`lab.agent.commands.COUNTERS_DIR`)."""
        with _translate_errors(f"look for the volume {AGENT_VOLUME}"):
            return f"{self._api.inspect_volume(AGENT_VOLUME)['Mountpoint']}/tally"

    def remove_agent(self) -> None:
        """Remove the container of the node agent, and its volume. The call is idempotent."""
        with _translate_errors("remove the node agent"):
            for agent in self._agent_containers():
                self._api.remove_container(agent["Id"], force=True)
            for volume in self._lab_volumes():
                self._api.remove_volume(volume)

    def _agent_containers(self) -> list[dict[str, Any]]:
        return list(self._api.containers(all=True, filters={"name": f"^/{AGENT_CONTAINER}$", "label": _PART_OF_LABEL}))

    def _lab_volumes(self) -> list[str]:
        """Return the names of the volumes with the lab's label."""
        return [str(volume["Name"]) for volume in self._api.volumes(filters={"label": _PART_OF_LABEL}).get("Volumes") or []]

    def name_conflicts(self) -> list[str]:
        """Return the foreign objects that have names that the lab needs, as `container NAME`, `network NAME` and `volume NAME`."""
        with _translate_errors("look for names that the lab needs"):
            containers = self._api.containers(all=True, filters={"name": f"^/{AGENT_CONTAINER}$"})
            networks = self._api.networks(names=[NETWORK])
            volumes = self._api.volumes(filters={"name": AGENT_VOLUME}).get("Volumes") or []
        agents = [_container_name(entry) for entry in containers if _lacks_lab_label(entry)]
        nodes = [node.name for node in self.foreign_nodes()]
        return [
            *(f"container {name}" for name in (*agents, *nodes)),
            *(f"network {NETWORK}" for entry in networks if entry["Name"] == NETWORK and _lacks_lab_label(entry)),
            *(f"volume {AGENT_VOLUME}" for entry in volumes if entry["Name"] == AGENT_VOLUME and _lacks_lab_label(entry)),
        ]

    def exec_attached(self, container: str, argv: Sequence[str]) -> tuple[Any, str]:
        """Start a program in a container, and return a socket for its input and output, and its exec id. Closing the socket closes the
        program's input.
        """
        with _translate_errors(f"start {argv[0]} in {container}"):
            started = self._api.exec_create(container, list(argv), stdin=True)["Id"]
            opened: Any = self._api.exec_start(started, socket=True)
            theirs = opened._sock  # docker-py's wrapper would keep the socket open after `close`.
            ours = theirs.dup()
            opened._response.close()  # Otherwise its finalizer flushes the closed socket, and Python 3.13 and later print that error.
            theirs.close()
            return ours, started

    def exec_is_running(self, program: str) -> bool:
        """Return whether the program with this exec id is still running. The engine can keep its socket open after the container is
        killed.
        """
        with _translate_errors("ask for a program in a container"):
            try:
                return bool(self._api.exec_inspect(program)["Running"])
            except NotFound:  # It was removed with its container.
                return False

    def pause(self, container: str) -> None:
        """Freeze all processes of a container. The call is idempotent."""
        if self.inspect(container)["State"]["Status"] != "paused":
            with _translate_errors(f"pause {container}"):
                self._api.pause(container)

    def node_addresses(self, cluster: str = CLUSTER) -> dict[str, str]:
        """Return the address of each node on the lab's network, by name."""
        return {_container_name(container): address for container, address in self._containers_of_cluster(cluster) if address is not None}

    def published_ports(self, cluster: str = CLUSTER) -> list[int]:
        """Return the ports that the running nodes have on the engine's 127.0.0.1."""
        nodes = [node for node, address in self._containers_of_cluster(cluster) if address]
        return sorted({port["PublicPort"] for node in nodes for port in node.get("Ports") or () if "PublicPort" in port})

    def ensure_network(self, subnet: str) -> str:
        """Create the lab's bridge network with masquerading, like kind's own, unless there is one, and return its name.

        Raises:
            Refused: somebody else's network has that name.
        """
        with _translate_errors(f"make the network {NETWORK}"):
            if own := self._lab_networks():
                return own[0]
            if any(network["Name"] == NETWORK for network in self._api.networks(names=[NETWORK])):
                raise Refused(f"make the network {NETWORK}", "somebody else has one with this name", f"docker network rm {NETWORK}")
            pool = IPAMConfig(pool_configs=[IPAMPool(subnet=subnet)])
            options = {"com.docker.network.bridge.enable_ip_masquerade": "true", "com.docker.network.driver.mtu": "1500"}
            self._api.create_network(NETWORK, driver="bridge", ipam=pool, options=options, labels=dict([_PART_OF_LABEL.split("=")]))
        return NETWORK

    def remove_network(self) -> None:
        """Remove the lab's network. The call is idempotent."""
        with _translate_errors("remove the lab's network"):
            for name in self._lab_networks():
                self._api.remove_network(name)

    def leftovers(self) -> list[str]:
        """Return the lab's containers, networks and volumes, as `container NAME`, `network NAME` and `volume NAME`.

        A volume is the lab's if it has the lab's label or one of its containers mounts it. An anonymous volume whose container is gone
        cannot be recognized.
        """
        with _translate_errors("list the lab's containers, networks and volumes"):
            networks = self._lab_networks()
            all_kind_nodes = self._api.containers(all=True, filters={"label": _KIND_CLUSTER_LABEL})
            kind = [entry for entry in all_kind_nodes if _container_address(entry, networks) is not None]
            own = self._api.containers(all=True, filters={"label": _PART_OF_LABEL})
            volumes = self._lab_volumes()
        containers = {_container_name(entry): entry for entry in (*kind, *own)}
        mounted = {m["Name"] for entry in containers.values() for m in entry.get("Mounts", []) if m.get("Type") == "volume"}
        return [
            *(f"container {name}" for name in sorted(containers)),
            *(f"network {name}" for name in networks),
            *(f"volume {name}" for name in sorted(mounted.union(volumes))),
        ]

    def close(self) -> None:
        """Close the connections."""
        self._api.close()


def _parse_nodes(containers: Iterable[dict[str, Any]]) -> list[NodeContainer]:
    return [
        NodeContainer(_container_name(raw), raw["Id"], raw["Labels"].get(_ROLE_LABEL, ""), raw["State"], raw["Image"])
        for raw in sorted(containers, key=_container_name)
    ]


def _lacks_lab_label(raw: dict[str, Any]) -> bool:
    """Return whether a container, network or volume lacks the lab's label."""
    label, _, text = _PART_OF_LABEL.partition("=")
    return (raw.get("Labels") or {}).get(label) != text


def _container_address(raw: dict[str, Any], networks: Sequence[str]) -> str | None:
    """Return a container's address on the first of these networks that it has joined: "" if it has none yet, None if it has joined none."""
    joined = (raw.get("NetworkSettings") or {}).get("Networks") or {}
    return next((str(joined[name].get("IPAddress") or "") for name in networks if name in joined), None)


def _container_name(raw: dict[str, Any]) -> str:
    return str(raw["Names"][0]).lstrip("/")


@contextmanager
def _translate_errors(tried: str) -> Iterator[None]:
    try:
        yield
    except (requests.Timeout, TimeoutError, urllib3.exceptions.TimeoutError) as error:
        raise Unavailable(tried, "timed out") from error
    except NotFound as error:
        raise Unavailable(tried, f"not found: {error.explanation}") from error
    except APIError as error:  # The message is not shortened, because Docker puts the cause last.
        raise Unavailable(tried, str(error.explanation or error), "lab doctor") from error
    except (DockerException, requests.RequestException, urllib3.exceptions.HTTPError, OSError, KeyError) as error:
        raise Unavailable(tried, f"{type(error).__name__}: {error}") from error
