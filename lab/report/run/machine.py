"""Describes the machine of a run, and what the check before the fault found there."""

from collections.abc import Iterator, Mapping
from typing import Any

from lab.checkers.missed_links import system_cpu_share_in_flood
from lab.checkers.run_times import RunTimes
from lab.core.nodes import pods_weight_ratio
from lab.history.history import History


def describe_machine(history: History) -> list[str]:
    """Return the kernel, the nodes' real limits and use, the kubelet's CPU share and the corrections, if the run checked them."""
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
    share, sizing = check.get("system_cpu_share"), settings.get("sizing")
    when = " before this run" if check.get("share_from_earlier_run") else ""
    return [
        f"The machine has {host['cores']} cores, Linux {host['kernel']} and cgroup {host['cgroup']}.",
        *(f"The cap read back from {', '.join(nodes)} was {limits}." for limits, nodes in groups.items()),
        *(_describe_sizing(sizing) if sizing else []),
        *([] if share is None else [f"On a full node, kubelet and runtime kept {share:.0%} of their normal CPU{when}."]),
        *_describe_weight(history, settings),
        *(f"The lab adapted the run to this machine: {reason}." for reason in settings["correction_reasons"]),
    ]


def _describe_weight(history: History, settings: Mapping[str, Any]) -> Iterator[str]:
    """Say that the lab chose the pods' CPU weight, and how much CPU that left kubelet and runtime in the flood."""
    if weights := settings.get("cpu_weights"):
        yield (
            f"The pods had {pods_weight_ratio(weights):.0f} times the CPU weight of the kubelet. This weight is the lab's choice "
            "(shape.pods_weight), so that a full node starves its kubelet; it is not known from the incident."
        )
    if (times := RunTimes.from_history(history)) and (share := system_cpu_share_in_flood(history, times)) is not None:
        yield f"In the flood, kubelet and runtime kept {share:.0%} of their normal CPU (the median of all app nodes' samples)."


def _describe_sizing(sizing: Mapping[str, Any]) -> list[str]:
    origin = "the caps were those of the run that it is compared with" if sizing["fixed"] else f"the aim was {sizing['asked_multiple']:g}"
    app = f"an app node used {sizing['app_use_cores']:.3f} cores, so its cap was {sizing['achieved_multiple']:.2f} times its use"
    core = f"{sizing['core_use_cores']:.3f} cores, and was throttled in {sizing['core_throttled_share']:.0%} of its periods"
    consul = f"A Consul server used {sizing.get('consul_use_cores', 0):.3f} of its {sizing.get('consul_cap_cores', 0):.3f} cores."
    return [f"Before the fault, {app}; {origin}.", f"The core node used {core}.", *([consul] if sizing.get("consul_cap_cores") else [])]
