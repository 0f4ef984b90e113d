"""Undoes dockerd's changes to the host's network, which it leaves behind: iptables chains, a policy, a bridge, IP forwarding."""

import ipaddress
import re
import shlex
from pathlib import Path
from typing import Any

from lab.adapters import shell

IP_FORWARD_FILE = Path("/proc/sys/net/ipv4/ip_forward")
INTERFACES_FOLDER = Path("/sys/class/net")
BRIDGE = "docker0"
TABLES = ("nat", "filter", "raw", "mangle")
RULE_MARKERS = ("DOCKER", "docker0", "198.18.", "198.19.")
"""A rule with one of these strings belongs to Docker or the lab; nobody else uses these addresses."""


def read_network_settings() -> dict[str, Any]:
    """Return the settings to restore later: IP forwarding, the policy of the FORWARD chain, whether Docker's chains exist, and the
    address of its bridge.
    """
    rules = _list_iptables_rules("iptables", "filter")
    policy = next((line.split()[2] for line in rules if line.startswith("-P FORWARD")), "ACCEPT")
    docker_before = any("DOCKER" in line for line in rules)
    return {
        "ip_forward": IP_FORWARD_FILE.read_text().strip(),
        "forward_policy": policy,
        "docker_before": docker_before,
        "veths": list_veths(),
        "bridge": docker_bridge_address(),
    }


def docker_bridge_address() -> str | None:
    """Return the address of Docker's bridge: "" if it has none, None if there is no bridge. dockerd reuses an existing bridge and
    changes its address.
    """
    shown = shell.run_unchecked(["ip", "-4", "-o", "address", "show", "dev", BRIDGE], timeout_s=10) if shell.which("ip") else None
    if shown is None or shown.code != 0:
        return None
    address = re.search(r"inet (\S+)", shown.out)
    return address[1] if address else ""


def routes_into_range(cidr: str) -> list[str]:
    """Return the first route of each interface into an address range, from all routing tables. The kernel adds a local and a broadcast
    route to each network. Much wider routes, such as a VPN's default route, do not count.
    """
    wanted, by_interface = ipaddress.IPv4Network(cidr), dict[str, str]()
    listed = shell.run_unchecked(["ip", "-4", "route", "show", "table", "all"], timeout_s=10).out if shell.which("ip") else ""
    for line in listed.splitlines():
        to = next((word for word in line.split()[:2] if word[0].isdigit()), "0.0.0.0/0")
        network = ipaddress.IPv4Network(to)
        if network.overlaps(wanted) and network.prefixlen >= wanted.prefixlen - 1:
            interface = re.search(r" dev (\S+)", line)
            by_interface.setdefault(interface[1] if interface else line, line.strip())
    return list(by_interface.values())


def list_veths() -> list[str]:
    """Return the host's virtual interfaces (veth) of containers."""
    return sorted(place.name for place in INTERFACES_FOLDER.glob("veth*"))


def orphaned_veths(earlier: list[str]) -> list[str]:
    """Return the new veth interfaces without a bridge. Their containers are dead, and the kernel would remove them within a minute.

    Interfaces of other engines are on a bridge, and older ones stay.
    """
    return [name for name in list_veths() if name not in earlier and not (INTERFACES_FOLDER / name / "master").exists()]


def restore_network_settings(before: dict[str, Any]) -> None:
    """Remove Docker's rules, chains and bridge, and restore policy and forwarding. Failures are ignored."""
    for name in orphaned_veths(before.get("veths", [])):
        shell.run_unchecked(["ip", "link", "delete", name], timeout_s=10)
    _restore_bridge(before.get("bridge"))
    if before.get("docker_before"):
        return  # Another engine was here before, so its chains stay.
    for program in ("iptables", "ip6tables"):
        for table in TABLES if shell.which(program) else ():
            for argv in iptables_undo_arguments(_list_iptables_rules(program, table)):
                shell.run_unchecked([program, "-w", "-t", table, *argv], timeout_s=10)
    if "forward_policy" in before and shell.which("iptables"):
        shell.run_unchecked(["iptables", "-w", "-P", "FORWARD", before["forward_policy"]], timeout_s=10)
    if before.get("bridge") is None:
        shell.run_unchecked(["ip", "link", "delete", BRIDGE], timeout_s=10)
    if before.get("ip_forward") == "0":
        IP_FORWARD_FILE.write_text("0\n")


def _restore_bridge(address: str | None) -> None:
    """Give Docker's bridge the address that it had, "" for none; None if there was no bridge."""
    if address is not None:
        shell.run_unchecked(["ip", "-4", "address", "flush", "dev", BRIDGE], timeout_s=10)
    if address:
        shell.run_unchecked(["ip", "address", "add", address, "broadcast", "+", "dev", BRIDGE], timeout_s=10)


def iptables_undo_arguments(rules: list[str]) -> list[list[str]]:
    """Return the iptables arguments that remove Docker's rules and chains from a table.

    Args:
        rules: output of `iptables -S`.
    """
    chains = [line.split()[1] for line in rules if line.startswith("-N ") and line.split()[1].startswith("DOCKER")]
    jumps = [
        line for line in rules if line.startswith("-A ") and line.split()[1] not in chains and any(word in line for word in RULE_MARKERS)
    ]
    return [["-D", *shlex.split(line)[1:]] for line in jumps] + [["-F", chain] for chain in chains] + [["-X", chain] for chain in chains]


def _list_iptables_rules(program: str, table: str) -> list[str]:
    if not shell.which(program):
        return []
    ran = shell.run_unchecked([program, "-w", "-t", table, "-S"], timeout_s=10)
    return ran.out.splitlines() if ran.code == 0 else []
