"""Describes the machine of a run, and what the check before the fault found there."""

from lab.history.history import History


def describe_machine(history: History) -> list[str]:
    """Return the kernel, the nodes' real limits, the kubelet's CPU share and the corrections. Runs without a check have none."""
    settings = next((event["settings"] for event in history.events_of("phase") if "machine_check" in (event.get("settings") or {})), None)
    if settings is None:
        return []
    host, check = history.header["host"], settings["machine_check"]
    groups: dict[str, list[str]] = {}
    for node, limits in check["nodes"].items():
        cores = "pinned to one core" if len(limits["cpus"]) == 1 else f"on {len(limits['cpus'])} cores"
        groups.setdefault(f"{limits['cap_cores']:g} cores per {limits['period_s']:g} s, {cores}", []).append(
            node.removeprefix("cascade-lab-")
        )
    share = check.get("system_cpu_share")
    return [
        f"The machine has {host['cores']} cores, Linux {host['kernel']} and cgroup {host['cgroup']}.",
        *(f"The cap read back from {', '.join(nodes)} was {limits}." for limits, nodes in groups.items()),
        *([] if share is None else [f"On a full node, kubelet and runtime kept {share:.0%} of their normal CPU."]),
        *(f"The lab adapted the run to this machine: {reason}." for reason in settings["correction_reasons"]),
    ]
