"""Undoes the changes that the lab's own dockerd makes to the host's network.

When dockerd stops, it leaves its iptables chains, the FORWARD policy, its bridge and IP forwarding
as they are. So `engine` saves `read_network_settings` before the start, and passes the result to
`restore_network_settings` after the stop. This module also finds routes that are in the lab's way.
"""

import re
import shlex
from ipaddress import IPv4Network
from pathlib import Path
from typing import Any

from lab.adapters import shell

IP_FORWARD_FILE = Path("/proc/sys/net/ipv4/ip_forward")
INTERFACES_FOLDER = Path("/sys/class/net")
BRIDGE = "docker0"
TABLES = ("nat", "filter", "raw", "mangle")
COMMAND_TIMEOUT_S = 10

RULE_MARKERS = ("DOCKER", "docker0", "198.18.", "198.19.")
"""A rule with one of these strings is Docker's or the lab's. Nobody else uses these addresses."""


def read_network_settings() -> dict[str, Any]:
    """Return the settings to restore later, in a form that can be stored as JSON.

    The keys are:
        ip_forward: "0" or "1".
        forward_policy: the policy of the FORWARD chain, such as "ACCEPT".
        docker_before: whether Docker's chains exist already.
        veths: the names of the containers' virtual interfaces.
        bridge: the result of `docker_bridge_address`.
    """
    rules = _list_rules("iptables", "filter")
    return {
        "ip_forward": IP_FORWARD_FILE.read_text().strip(),
        "forward_policy": _forward_policy(rules),
        "docker_before": any("DOCKER" in rule for rule in rules),
        "veths": _list_veths(),
        "bridge": docker_bridge_address(),
    }


def restore_network_settings(saved: dict[str, Any]) -> None:
    """Go back to the result of `read_network_settings`, which may be empty if it was lost.

    Commands that fail are ignored.
    """
    for name in orphaned_veths(saved.get("veths", [])):
        _run("ip", "link", "delete", name)

    # dockerd reuses an existing bridge, and changes its address.
    bridge_address = saved.get("bridge")
    had_bridge = bridge_address is not None
    if had_bridge:
        _run("ip", "-4", "address", "flush", "dev", BRIDGE)
    if bridge_address:
        _run("ip", "address", "add", bridge_address, "broadcast", "+", "dev", BRIDGE)

    if saved.get("docker_before"):
        return  # Another engine was here before, so its chains stay.

    _remove_docker_rules()
    if "forward_policy" in saved and shell.which("iptables"):
        _run("iptables", "-w", "-P", "FORWARD", saved["forward_policy"])
    if not had_bridge:
        _run("ip", "link", "delete", BRIDGE)
    if saved.get("ip_forward") == "0":
        IP_FORWARD_FILE.write_text("0\n")


def docker_bridge_address() -> str | None:
    """Return the address of Docker's bridge, "" if it has none, or None if there is no bridge."""
    if not shell.which("ip"):
        return None

    result = _run("ip", "-4", "-o", "address", "show", "dev", BRIDGE)
    if result.code != 0:
        return None

    address = re.search(r"inet (\S+)", result.out)
    return address[1] if address else ""


def orphaned_veths(earlier_veths: list[str]) -> list[str]:
    """Return the virtual interfaces that are new and not attached to a bridge.

    Their containers are dead, and the kernel would remove them only within a minute. The interfaces
    of other engines are on a bridge.
    """
    new_veths = [name for name in _list_veths() if name not in earlier_veths]
    return [name for name in new_veths if not (INTERFACES_FOLDER / name / "master").exists()]


def iptables_undo_arguments(rules: list[str]) -> list[list[str]]:
    """Return the arguments of the iptables calls that remove Docker's rules and chains.

    Args:
        rules: the lines of `iptables -S` for one table. "-N CHAIN" declares a chain, and
            "-A CHAIN ..." is a rule in it.
    """
    chains = [rule.split()[1] for rule in rules if rule.startswith("-N ")]
    docker_chains = [chain for chain in chains if chain.startswith("DOCKER")]

    # A chain can be deleted only when it is empty and no rule jumps to it. So first delete Docker's
    # rules in other chains, then flush all of its own, and only then delete them.
    calls = []
    for rule in rules:
        is_in_other_chain = rule.startswith("-A ") and rule.split()[1] not in docker_chains
        if is_in_other_chain and any(marker in rule for marker in RULE_MARKERS):
            calls.append(["-D", *shlex.split(rule)[1:]])
    calls += [["-F", chain] for chain in docker_chains]
    calls += [["-X", chain] for chain in docker_chains]
    return calls


def routes_into_range(cidr: str) -> list[str]:
    """Return the host's routes into an address range, from all tables, as `ip route` prints them.

    Only the first route of each interface is returned, because the kernel adds a local and a
    broadcast route to each network. Much wider routes, such as a VPN's default route, do not count.
    """
    address_range = IPv4Network(cidr)
    if not shell.which("ip"):
        return []

    route_by_interface: dict[str, str] = {}
    for route in _run("ip", "-4", "route", "show", "table", "all").out.splitlines():
        destination = _destination_of(route)
        is_much_wider = destination.prefixlen < address_range.prefixlen - 1
        if destination.overlaps(address_range) and not is_much_wider:
            device = re.search(r" dev (\S+)", route)
            interface = device[1] if device else route
            route_by_interface.setdefault(interface, route.strip())
    return list(route_by_interface.values())


def _destination_of(route: str) -> IPv4Network:
    """Parse a route that starts like "10.0.0.0/24 dev", "blackhole 10.0.0.0/24" or "default"."""
    for word in route.split()[:2]:
        if word[0].isdigit():
            return IPv4Network(word)
    return IPv4Network("0.0.0.0/0")


def _forward_policy(rules: list[str]) -> str:
    for rule in rules:
        if rule.startswith("-P FORWARD"):
            return rule.split()[2]
    return "ACCEPT"


def _list_veths() -> list[str]:
    return sorted(interface.name for interface in INTERFACES_FOLDER.glob("veth*"))


def _remove_docker_rules() -> None:
    for program in ("iptables", "ip6tables"):
        for table in TABLES:
            for arguments in iptables_undo_arguments(_list_rules(program, table)):
                _run(program, "-w", "-t", table, *arguments)


def _list_rules(program: str, table: str) -> list[str]:
    """Return the rules of a table, or none if the program is missing or fails."""
    if not shell.which(program):
        return []

    result = _run(program, "-w", "-t", table, "-S")
    return result.out.splitlines() if result.code == 0 else []


def _run(*argv: str) -> shell.ExitResult:
    return shell.run_unchecked(list(argv), timeout_s=COMMAND_TIMEOUT_S)
