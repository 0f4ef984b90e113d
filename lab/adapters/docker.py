"""Manages what the lab has in Docker: its nodes, the node agent's container, and the network.

The module wraps docker-py, and uses the *engine* (the Docker daemon) that
`lab.adapters.engine_address` finds. Other people may use that engine too, so a name never proves
that an object is the lab's. Only the lab's label does, or for a node, being on the lab's network.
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
from lab.core.errors import Command, Refused, Unavailable
from lab.core.nodes import CAP_PERIOD_S

EngineObject = dict[str, Any]
"""The engine's API describes a container, a network or a volume with such a JSON object."""

CLUSTER: Final = "cascade-lab"
NETWORK: Final = "cascade-lab"
"""A new network gets this name. An existing network is recognized by its label alone."""

AGENT_CONTAINER: Final = "cascade-lab-node-agent"
AGENT_IMAGE: Final = "cascade-lab/node-agent:1"
AGENT_VOLUME: Final = "cascade-lab-node-agent"
"""The agent stores its undo records in this volume, which only users of the engine can write to.
The app nodes mount a folder of it for their pods' counters."""
UNDO_MOUNT_PATH: Final = "/var/lib/lab-agent"
"""The agent's volume is mounted here, at `lab.agent.undo.UNDO_DIR`."""
CONTAINERS_MOUNT_PATH: Final = "/var/lib/lab-engine/containers"
"""The engine's container metadata is mounted here, at `lab.agent.nodes.DOCKER_CONTAINERS_DIR`."""
CGROUPS_MOUNT: Final = "/sys/fs/cgroup:/sys/fs/cgroup"

DEFAULT_CPU_SHARES: Final = 1024
"""This is the engine's default CPU weight for a container."""
AGENT_CPU_SHARES: Final = 64 * DEFAULT_CPU_SHARES
"""The agent outweighs seven nodes together, so that it answers while they use all cores."""

# kind labels its containers with these keys (pkg/cluster/internal/providers/docker/constants.go).
_KIND_CLUSTER_LABEL: Final = "io.x-k8s.kind.cluster"
_KIND_ROLE_LABEL: Final = "io.x-k8s.kind.role"

_LAB_LABEL_KEY: Final = "app.kubernetes.io/part-of"
_LAB_LABEL_VALUE: Final = "cascade-lab"
_LAB_LABELS: Final = {_LAB_LABEL_KEY: _LAB_LABEL_VALUE}
"""Everything that the lab creates in the engine has this label, and nothing else is used or
removed. kind's nodes cannot have it, but their network does."""
_LAB_LABEL_FILTER: Final = f"{_LAB_LABEL_KEY}={_LAB_LABEL_VALUE}"
_AGENT_NAME_FILTER: Final = f"^/{AGENT_CONTAINER}$"
_NAME_IS_TAKEN: Final = "somebody else has one with this name"

_REQUEST_TIMEOUT_S: Final = 30.0
"""This limits one request. Starting a container takes seconds on a busy host."""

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
"""This script removes the cgroup $0 unless it has processes. On cgroup v1, the file cache of an
ended container would keep the cgroup in the kernel, so the cache is emptied first."""


@dataclass(frozen=True, slots=True)
class NodeContainer:
    """Describes the container of one Kubernetes node.

    Args:
        name: the name of the container and of the Kubernetes node.
        id: the full container id.
        role: `control-plane` or `worker`.
        state: such as running, paused or exited.
        image: the image's name in the engine.
    """

    name: str
    id: str
    role: str
    state: str
    image: str


@dataclass(frozen=True, slots=True)
class _KindContainer:
    """Holds a container of a kind cluster, which may belong to the lab or not.

    Args:
        entry: the container in the engine's list.
        address: its address on the lab's network: "" if it has none yet, None if it is not on it.
    """

    entry: EngineObject
    address: str | None

    @property
    def belongs_to_lab(self) -> bool:
        return self.address is not None


class _SharedPoolAdapter(UnixHTTPAdapter):
    """Makes all URLs share one connection pool.

    docker-py opens a connection for each new URL, and over SSH each connection is a login.
    """

    def get_connection(self, url: Any, proxies: Any = None) -> Any:  # noqa: ARG002
        return super().get_connection("http+docker://localhost")


class Docker:
    """Sends requests to the engine's API.

    Every method raises `Unavailable` if the engine does not answer, or reports an error.

    Raises:
        Refused: no engine answers at the start.
    """

    def __init__(
        self, base_url: str | None = None, *, timeout_s: float = _REQUEST_TIMEOUT_S
    ) -> None:
        host = base_url or address().unencrypted_host
        try:
            self._api = APIClient(host, version="auto", timeout=timeout_s)  # type: ignore[arg-type]
        except DockerException as error:
            advice = Command("lab doctor")
            raise Refused("reach the container engine", str(error), advice) from error

        is_proxied = not base_url and host != address().host
        if is_proxied:
            self._api.mount("http+docker://", _SharedPoolAdapter(f"http+{host}"))

    def info(self) -> dict[str, Any]:
        """Return the output of `docker info`, with the `Components` of `docker version`."""
        with _translate_errors("ask the engine about itself"):
            return {**self._api.info(), "Components": self._api.version().get("Components")}

    def close(self) -> None:
        """Close the connections to the engine."""
        self._api.close()

    # These methods find and change the nodes.

    def nodes(self, cluster: str = CLUSTER) -> list[NodeContainer]:
        """Return the node containers of a lab cluster, running or not, sorted by name."""
        containers = self._kind_containers(cluster)
        return _parse_nodes(node.entry for node in containers if node.belongs_to_lab)

    def foreign_nodes(self, cluster: str = CLUSTER) -> list[NodeContainer]:
        """Return the node containers of a cluster with this name that the lab did not create."""
        containers = self._kind_containers(cluster)
        return _parse_nodes(node.entry for node in containers if not node.belongs_to_lab)

    def node_addresses(self, cluster: str = CLUSTER) -> dict[str, str]:
        """Return the address of each node on the lab's network, by name."""
        return {
            _container_name(container.entry): container.address
            for container in self._kind_containers(cluster)
            if container.address is not None
        }

    def published_ports(self, cluster: str = CLUSTER) -> list[int]:
        """Return the ports that the running nodes have on the engine's 127.0.0.1."""
        ports: set[int] = set()
        for container in self._kind_containers(cluster):
            if container.address:
                mappings = container.entry.get("Ports") or ()
                ports.update(port["PublicPort"] for port in mappings if "PublicPort" in port)
        return sorted(ports)

    def inspect(self, container: str) -> dict[str, Any]:
        """Return the engine's full description of a container."""
        with _translate_errors(f"inspect {container}"):
            return dict(self._api.inspect_container(container))

    def cap(self, container: str, cores: float, period_s: float = CAP_PERIOD_S) -> None:
        """Limit a container to `cores`, on average over each period. 0 removes the limit."""
        period_us = round(period_s * 1e6)
        quota_us = round(cores * period_us) if cores else -1
        with _translate_errors(f"cap {container} at {cores:g} cores"):
            self._api.update_container(container, cpu_period=period_us, cpu_quota=quota_us)

    def set_cpus(self, container: str, cpus: Sequence[int]) -> None:
        """Let a container run only on these cores."""
        with _translate_errors(f"set the cores of {container}"):
            self._api.update_container(container, cpuset_cpus=",".join(map(str, cpus)))

    def set_cpu_weight(self, container: str, shares: int) -> None:
        """Set a container's CPU weight, in the units of `DEFAULT_CPU_SHARES`."""
        with _translate_errors(f"set the CPU weight of {container} to {shares}"):
            self._api.update_container(container, cpu_shares=shares)

    def pause(self, container: str) -> None:
        """Freeze all processes of a container. The call is idempotent."""
        if self.inspect(container)["State"]["Status"] != "paused":
            with _translate_errors(f"pause {container}"):
                self._api.pause(container)

    def restart(self, container: str) -> None:
        """Kill all processes of a container, and start it again. Its address may change."""
        with _translate_errors(f"restart {container}"):
            self._api.restart(container, timeout=0)

    def has_current_image(self, container: str) -> bool:
        """Return whether a container has the image that a new one would get under that name."""
        details = self.inspect(container)
        with _translate_errors(f"look for the image of {container}"):
            image_ids = self._api.images(details["Config"]["Image"], quiet=True)
        return details["Image"] in image_ids

    def _kind_containers(self, cluster: str) -> list[_KindContainer]:
        """Return the containers of all kind clusters with this name."""
        with _translate_errors("list the lab's nodes"):
            entries = self._list_containers(label=f"{_KIND_CLUSTER_LABEL}={cluster}")
            networks = self._lab_networks() if entries else []
        return [_KindContainer(entry, _container_address(entry, networks)) for entry in entries]

    # These methods manage the node agent's container, and run programs in containers.

    def ensure_agent(self) -> str:
        """Start the container of the node agent unless it is running, and return its name.

        Raises:
            Unavailable: the agent's image is missing, or the container does not start.
            Refused: somebody else has a volume with the name of the agent's volume.
        """
        with _translate_errors("start the node agent"):
            image_id = self._agent_image_id()
            for container in self._agent_containers():
                if self._should_keep_agent(container, image_id):
                    return AGENT_CONTAINER
                self._api.remove_container(container["Id"], force=True)

            self._ensure_agent_volume()
            self._start_agent(image_id)
        return AGENT_CONTAINER

    def has_agent(self) -> bool:
        """Return whether the node agent's container or volume exists."""
        with _translate_errors("look for the node agent"):
            return bool(self._agent_containers() or self._lab_volumes())

    def remove_agent(self) -> None:
        """Remove the container of the node agent, and its volume. The call is idempotent."""
        with _translate_errors("remove the node agent"):
            for container in self._agent_containers():
                self._api.remove_container(container["Id"], force=True)
            for volume in self._lab_volumes():
                self._api.remove_volume(volume)

    def counters_folder(self) -> str:
        """Return where `lab.agent.commands.COUNTERS_DIR` is on the engine's machine."""
        with _translate_errors(f"look for the volume {AGENT_VOLUME}"):
            mount_point = self._api.inspect_volume(AGENT_VOLUME)["Mountpoint"]
        return f"{mount_point}/tally"

    def exec_attached(self, container: str, argv: Sequence[str]) -> tuple[Any, str]:
        """Start a program in a container. Return a socket for its input and output, and its id.

        Closing the socket closes the program's input.
        """
        with _translate_errors(f"start {argv[0]} in {container}"):
            exec_id = self._api.exec_create(container, list(argv), stdin=True)["Id"]
            wrapper: Any = self._api.exec_start(exec_id, socket=True)

            # docker-py's wrapper would keep the socket open after `close`, so it is duplicated.
            wrapped_socket = wrapper._sock
            connection = wrapped_socket.dup()
            # The finalizer of an open response would flush the closed socket, and Python 3.13 and
            # later print that error.
            wrapper._response.close()
            wrapped_socket.close()
        return connection, exec_id

    def exec_is_running(self, exec_id: str) -> bool:
        """Return whether a program of `exec_attached` is still running.

        The socket does not show that: the engine can keep it open after the container is killed.
        """
        with _translate_errors("ask for a program in a container"):
            try:
                return bool(self._api.exec_inspect(exec_id)["Running"])
            except NotFound:  # The program was removed with its container.
                return False

    def cgroup_parent(self) -> str:
        """Return the cgroup for the lab's containers, as the engine's cgroup driver spells it."""
        with _translate_errors("ask the engine about itself"):
            driver = self._api.info().get("CgroupDriver")
        return f"{CGROUP_NAME}.slice" if driver == "systemd" else f"/{CGROUP_NAME}"

    def remove_cgroup_parent(self) -> None:
        """Remove the lab's cgroup, which the engine leaves behind, unless a container is in it."""
        with _translate_errors("remove the lab's cgroup"):
            argv = ["sh", "-c", _REMOVE_CGROUP_SCRIPT, self.cgroup_parent()]
            self._run_privileged(argv, pid_mode="host", binds=[CGROUPS_MOUNT])

    def offers_device(self, path: str) -> bool | None:
        """Return whether a privileged container gets this device, or None if the test cannot run.

        The test needs the node agent's image.
        """
        with _translate_errors(f"look for {path} in a container"):
            exit_code = self._run_privileged(["test", "-c", path])
        if exit_code not in (0, 1):
            return None
        return exit_code == 0

    def _agent_image_id(self) -> str:
        image = self._api.inspect_image(AGENT_IMAGE)  # type: ignore[no-untyped-call]
        return str(image["Id"])

    def _agent_containers(self) -> list[EngineObject]:
        return self._list_containers(name=_AGENT_NAME_FILTER, label=_LAB_LABEL_FILTER)

    def _should_keep_agent(self, container: EngineObject, image_id: str) -> bool:
        """Return whether an agent's container is running, and is either current or in use."""
        details = self._api.inspect_container(container["Id"])
        has_volume = any(mount.get("Name") == AGENT_VOLUME for mount in container["Mounts"])
        is_current = (
            container["ImageID"] == image_id
            and has_volume
            and CGROUP_NAME in details["HostConfig"]["CgroupParent"]
        )

        if container["State"] != "running":
            return False
        # A session in a container of another version may belong to a run with an active fault.
        return is_current or bool(details["ExecIDs"])

    def _ensure_agent_volume(self) -> None:
        # If a volume with this name exists, the engine returns it unchanged.
        volume = self._api.create_volume(AGENT_VOLUME, labels=_LAB_LABELS)
        if _lacks_lab_label(volume):
            advice = f"docker volume rm {AGENT_VOLUME}"
            raise Refused(f"make the volume {AGENT_VOLUME}", _NAME_IS_TAKEN, advice)

    def _start_agent(self, image_id: str) -> None:
        cgroup_parent = self.cgroup_parent()
        engine_folder = self._api.info()["DockerRootDir"]
        host_config = self._privileged_host_config(
            pid_mode="host",
            network_mode="host",
            cpu_shares=AGENT_CPU_SHARES,
            cgroup_parent=cgroup_parent,
            binds=[
                f"{AGENT_VOLUME}:{UNDO_MOUNT_PATH}",
                f"{engine_folder}/containers:{CONTAINERS_MOUNT_PATH}:ro",
                CGROUPS_MOUNT,
            ],
            init=True,
        )

        argv = ["sleep", "infinity"]
        container = self._api.create_container(
            image_id, argv, name=AGENT_CONTAINER, labels=_LAB_LABELS, host_config=host_config
        )
        self._api.start(container["Id"])

    def _run_privileged(self, argv: Sequence[str], **settings: Any) -> int | None:
        """Run a program in the agent's image. Return its exit code, or None without that image."""
        host_config = self._privileged_host_config(network_mode="none", **settings)
        try:
            self._api.inspect_image(AGENT_IMAGE)  # type: ignore[no-untyped-call]
        except ImageNotFound:
            return None

        container = self._api.create_container(
            AGENT_IMAGE, list(argv), labels=_LAB_LABELS, host_config=host_config
        )
        container_id = container["Id"]
        try:
            self._api.start(container_id)
            result = self._api.wait(container_id, timeout=round(_REQUEST_TIMEOUT_S))
            return int(result["StatusCode"])
        finally:
            self._api.remove_container(container_id, force=True)

    def _privileged_host_config(self, **settings: Any) -> dict[str, Any]:
        # An engine with userns-remap refuses a privileged container in its own user namespace.
        config = self._api.create_host_config(privileged=True, userns_mode="host", **settings)
        return {**config, "CgroupnsMode": "host"}

    # These methods manage the network, and take stock of the engine's objects.

    def ensure_network(self, subnet: str) -> str:
        """Create the lab's network unless there is one, and return its name.

        Raises:
            Refused: a foreign network has the name that a new one would get.
        """
        tried = f"make the network {NETWORK}"
        with _translate_errors(tried):
            existing = self._lab_networks()
            if existing:
                return existing[0]
            if any(network["Name"] == NETWORK for network in self._api.networks(names=[NETWORK])):
                raise Refused(tried, _NAME_IS_TAKEN, f"docker network rm {NETWORK}")

            # Like kind's own network, it is a bridge with masquerading.
            ipam = IPAMConfig(pool_configs=[IPAMPool(subnet=subnet)])
            options = {
                "com.docker.network.bridge.enable_ip_masquerade": "true",
                "com.docker.network.driver.mtu": "1500",
            }
            self._api.create_network(
                NETWORK, driver="bridge", ipam=ipam, options=options, labels=_LAB_LABELS
            )
        return NETWORK

    def remove_network(self) -> None:
        """Remove the lab's network. The call is idempotent."""
        with _translate_errors("remove the lab's network"):
            for name in self._lab_networks():
                self._api.remove_network(name)

    def name_conflicts(self) -> list[str]:
        """Return the foreign objects with names that the lab needs, such as "network NAME"."""
        with _translate_errors("look for names that the lab needs"):
            agents = self._list_containers(name=_AGENT_NAME_FILTER)
            networks = self._api.networks(names=[NETWORK])
            volumes = self._list_volumes(name=AGENT_VOLUME)

        containers = [_container_name(agent) for agent in agents if _lacks_lab_label(agent)]
        containers += [node.name for node in self.foreign_nodes()]
        return _describe_objects(
            containers, _foreign_names(networks, NETWORK), _foreign_names(volumes, AGENT_VOLUME)
        )

    def leftovers(self) -> list[str]:
        """Return the lab's containers, networks and volumes, such as "container NAME".

        A volume is the lab's if it has the lab's label, or if one of the lab's containers mounts
        it. An anonymous volume whose container is gone cannot be recognized.
        """
        with _translate_errors("list the lab's containers, networks and volumes"):
            networks = self._lab_networks()
            kind_nodes = self._list_containers(label=_KIND_CLUSTER_LABEL)
            nodes = [node for node in kind_nodes if _container_address(node, networks) is not None]
            labelled_containers = self._list_containers(label=_LAB_LABEL_FILTER)
            volumes = set(self._lab_volumes())

        containers = {_container_name(entry): entry for entry in nodes + labelled_containers}
        for container in containers.values():
            mounts = container.get("Mounts", [])
            volumes.update(mount["Name"] for mount in mounts if mount.get("Type") == "volume")
        return _describe_objects(sorted(containers), networks, sorted(volumes))

    def _lab_networks(self) -> list[str]:
        networks = self._api.networks(filters={"label": _LAB_LABEL_FILTER})
        return [str(network["Name"]) for network in networks]

    def _lab_volumes(self) -> list[str]:
        return [str(volume["Name"]) for volume in self._list_volumes(label=_LAB_LABEL_FILTER)]

    def _list_containers(self, **filters: Any) -> list[EngineObject]:
        return list(self._api.containers(all=True, filters=filters))

    def _list_volumes(self, **filters: Any) -> list[EngineObject]:
        return self._api.volumes(filters=filters).get("Volumes") or []


def _parse_nodes(containers: Iterable[EngineObject]) -> list[NodeContainer]:
    return [
        NodeContainer(
            name=_container_name(container),
            id=container["Id"],
            role=container["Labels"].get(_KIND_ROLE_LABEL, ""),
            state=container["State"],
            image=container["Image"],
        )
        for container in sorted(containers, key=_container_name)
    ]


def _container_name(container: EngineObject) -> str:
    return str(container["Names"][0]).lstrip("/")


def _container_address(container: EngineObject, networks: Sequence[str]) -> str | None:
    """Return a container's address on the first of these networks that it has joined, if any."""
    network_settings = container.get("NetworkSettings") or {}
    joined_networks = network_settings.get("Networks") or {}
    for name in networks:
        if name in joined_networks:
            return str(joined_networks[name].get("IPAddress") or "")
    return None


def _lacks_lab_label(item: EngineObject) -> bool:
    labels = item.get("Labels") or {}
    return labels.get(_LAB_LABEL_KEY) != _LAB_LABEL_VALUE


def _foreign_names(items: Iterable[EngineObject], name: str) -> list[str]:
    """Return `name` once for each network or volume that has exactly that name, but no label."""
    namesakes = [item for item in items if item["Name"] == name]
    return [name for item in namesakes if _lacks_lab_label(item)]


def _describe_objects(containers: list[str], networks: list[str], volumes: list[str]) -> list[str]:
    descriptions = [f"container {name}" for name in containers]
    descriptions += [f"network {name}" for name in networks]
    descriptions += [f"volume {name}" for name in volumes]
    return descriptions


@contextmanager
def _translate_errors(tried: str) -> Iterator[None]:
    """Raise `Unavailable` for the errors of docker-py and of the libraries below it."""
    other_errors = (DockerException, requests.RequestException, urllib3.exceptions.HTTPError)
    try:
        yield
    except (requests.Timeout, TimeoutError, urllib3.exceptions.TimeoutError) as error:
        raise Unavailable(tried, "timed out") from error
    except NotFound as error:
        raise Unavailable(tried, f"not found: {error.explanation}") from error
    except APIError as error:  # The message is not shortened, because Docker puts the cause last.
        raise Unavailable(tried, str(error.explanation or error), Command("lab doctor")) from error
    except (*other_errors, OSError, KeyError) as error:
        raise Unavailable(tried, f"{type(error).__name__}: {error}") from error
