"""Lists what the lab has on this machine, for `lab status`.

A *leftover* is a container, network, volume, route, process or folder that belongs to no running
cluster and no active run. A killed command can leave such things behind.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from lab.adapters import local_processes
from lab.adapters.docker import NodeContainer
from lab.agent.commands import Handlers
from lab.clusters.kind.cluster import KindCluster
from lab.clusters.kind.host import LAB_ADDRESS_RANGE
from lab.core import paths
from lab.core.ledger import Ledger
from lab.platform.health import ClusterHealth

WATCHDOG_MODULE = "lab.runner.watchdog"
LOADTESTS_PREFIX = f"{paths.project() / 'loadtests'}/"
COMMAND_LENGTH_MAX = 100


@dataclass(frozen=True, slots=True)
class LabInventory:
    """Lists what the lab has on this machine.

    Args:
        clusters: the names of the running clusters.
        open_faults: the faults that were injected and have not been healed.
        leftovers: one line for each leftover, such as "container NAME".
        health: that of the lab's cluster, or why it could not be read, or None without a cluster.
    """

    clusters: Sequence[str]
    open_faults: Sequence[str]
    leftovers: Sequence[str]
    health: ClusterHealth | str | None = None


def read_status(clusters: Sequence[KindCluster], run_is_alive: bool) -> LabInventory:
    """Take the inventory of this machine, except for the cluster's health.

    Args:
        clusters: the lab's cluster and its possible neighbours; none if no engine is running.
        run_is_alive: a run is active, so its watchdog, load and neighbours are not leftovers.
    """
    open_faults = [entry.fault for entry in Ledger(paths.FAULT_LEDGER_FILE).open_entries()]
    if not clusters:
        return LabInventory([], open_faults, _list_state_folder())

    main, *neighbours = clusters
    nodes_by_cluster = {cluster.name: main.docker.nodes(cluster.name) for cluster in clusters}

    running = []
    leftovers = []
    if _all_running(nodes_by_cluster[main.name]):
        running.append(main.name)
        for neighbour in neighbours:
            nodes = nodes_by_cluster[neighbour.name]
            if not run_is_alive:
                leftovers += [f"container {node.name}" for node in nodes]
            elif _all_running(nodes):
                running.append(neighbour.name)
    else:
        leftovers += _list_remains_of_cluster(main)

    if not run_is_alive:
        leftovers += _list_lab_processes()
    return LabInventory(running, open_faults, leftovers)


def _all_running(nodes: Sequence[NodeContainer]) -> bool:
    return bool(nodes) and all(node.state == "running" for node in nodes)


def _list_remains_of_cluster(main: KindCluster) -> list[str]:
    """Return all that `lab up` has created, which nothing needs while the main cluster is down."""
    remains = [*main.docker.leftovers(), *_list_state_folder()]
    if main.docker.has_agent() and main.nodes.send(Handlers.has_blackhole, cidr=LAB_ADDRESS_RANGE):
        remains.append(f"route blackhole {LAB_ADDRESS_RANGE}")
    return remains


def _list_state_folder() -> list[str]:
    return [f"files {paths.STATE}"] if paths.STATE.exists() else []


def _list_lab_processes() -> list[str]:
    """Return the lab's background processes, of all users, as "process PID COMMAND"."""
    lines = []
    for pid, argv in local_processes.find_by_command_line(_is_lab_process).items():
        command = " ".join(argv)[:COMMAND_LENGTH_MAX]
        lines.append(f"process {pid} {command}")
    return lines


def _is_lab_process(argv: Sequence[str]) -> bool:
    """Return whether this command line belongs to the watchdog, Locust or the Consul watchers."""
    if not argv or "python" not in argv[0]:
        return False
    return WATCHDOG_MODULE in argv or any(word.startswith(LOADTESTS_PREFIX) for word in argv)
