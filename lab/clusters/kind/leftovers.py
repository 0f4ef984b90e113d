"""Finds everything of the lab on this machine: containers, networks, volumes, routes, processes, files."""

from collections.abc import Sequence
from dataclasses import dataclass

from lab.adapters import local_processes
from lab.adapters.docker import NodeContainer
from lab.agent.commands import Handlers
from lab.clusters.kind import host
from lab.clusters.kind.cluster import KindCluster
from lab.core import paths
from lab.core.ledger import Ledger
from lab.platform.health import Health

WATCHDOG_MODULE = "lab.runner.watchdog"
LOADTESTS_PREFIX = f"{paths.project() / 'loadtests'}/"


@dataclass(frozen=True, slots=True)
class LabInventory:
    """Lists what the lab has on this machine. Its `leftovers` belong to no running cluster and no active run.

    `health` is that of the lab's cluster, or the reason why it could not be read, or None without a cluster.
    """

    clusters: Sequence[str]
    open_faults: Sequence[str]
    leftovers: Sequence[str]
    health: Health | str | None = None


def read_status(clusters: Sequence[KindCluster], run_is_alive: bool) -> LabInventory:
    """Read the state of this machine.

    Args:
        clusters: the lab's cluster, and its possible neighbours; none if no engine is running.
        run_is_alive: a run is active, so its watchdog, load and small clusters are not leftovers.
    """
    faults = [entry.fault for entry in Ledger(paths.FAULT_LEDGER_FILE).open_entries()]
    if not clusters:
        return LabInventory([], faults, _list_state_folder())
    docker = clusters[0].docker
    first, *neighbours = [(cluster.name, docker.nodes(cluster.name)) for cluster in clusters]
    main_is_up = _all_running(first[1])
    left = [] if main_is_up else [*docker.leftovers(), *_list_state_folder()]
    if not run_is_alive:
        left += [f"container {node.name}" for _, nodes in neighbours for node in nodes if main_is_up]
    if not main_is_up and docker.has_agent() and clusters[0].nodes.send(Handlers.has_blackhole, cidr=host.LAB_ADDRESS_RANGE):
        left.append(f"route blackhole {host.LAB_ADDRESS_RANGE}")
    if not run_is_alive:
        left += list_lab_processes()
    running = [name for name, nodes in (first, *(neighbours if run_is_alive else ())) if main_is_up and _all_running(nodes)]
    return LabInventory(running, faults, left)


def _all_running(nodes: Sequence[NodeContainer]) -> bool:
    return bool(nodes) and all(node.state == "running" for node in nodes)


def list_lab_processes() -> list[str]:
    """Return the lab's background processes, of all users, as `process PID COMMAND`."""
    return [f"process {pid} {' '.join(argv)[:100]}" for pid, argv in local_processes.find_by_command_line(_is_lab_process).items()]


def _is_lab_process(argv: Sequence[str]) -> bool:
    """Return whether this command line belongs to the watchdog, Locust or the Consul watchers."""
    return "python" in argv[0] and (WATCHDOG_MODULE in argv or any(word.startswith(LOADTESTS_PREFIX) for word in argv)) if argv else False


def _list_state_folder() -> list[str]:
    return [f"files {paths.STATE}"] if paths.STATE.exists() else []
