"""Describes the machine of a run, and what the check before the fault found there."""

from collections.abc import Iterator

from lab.checkers.missed_links import system_cpu_share_in_flood
from lab.checkers.run_times import RunTimes
from lab.core.nodes import pods_weight_ratio
from lab.history.history import History
from lab.history.sizing import SizingFigures


def describe_machine(history: History) -> list[str]:
    """Return the kernel, the nodes' real limits and use, the kubelet's CPU share and the corrections, if the run checked them."""
    record = history.sizing
    if (check := record.machine_check) is None:
        return []
    host = history.header["host"]
    groups: dict[str, list[str]] = {}
    for node, limits in check.nodes.items():
        cores = "pinned to one core" if len(limits.cpus) == 1 else f"on {len(limits.cpus)} cores"
        groups.setdefault(f"{limits.cap_cores:g} cores per {limits.period_s:g} s, {cores}", []).append(node.removeprefix("cascade-lab-"))
    share, when = check.system_cpu_share, " before this run" if check.share_from_earlier_run else ""
    return [
        f"The machine has {host['cores']} cores, Linux {host['kernel']} and cgroup {host['cgroup']}.",
        *(f"The cap read back from {', '.join(nodes)} was {limits}." for limits, nodes in groups.items()),
        *(_describe_sizing(record.sizing) if record.sizing else []),
        *([] if share is None else [f"On a full node, kubelet and runtime kept {share:.0%} of their normal CPU{when}."]),
        *_describe_weight(history),
        *(f"The lab adapted the run to this machine: {reason}." for reason in record.correction_reasons),
    ]


def _describe_weight(history: History) -> Iterator[str]:
    """Say that the lab chose the pods' CPU weight, and how much CPU that left kubelet and runtime in the flood."""
    if weights := history.sizing.cpu_weights:
        yield (
            f"The pods had {pods_weight_ratio(weights):.0f} times the CPU weight of the kubelet. This weight is the lab's choice "
            "(shape.pods_weight), and is not known from the incident. With a high weight, a full node starves its kubelet."
        )
    if (times := RunTimes.from_history(history)) and (share := system_cpu_share_in_flood(history, times)) is not None:
        yield f"In the flood, kubelet and runtime kept {share:.0%} of their normal CPU (the median of all app nodes' samples)."


def _describe_sizing(sizing: SizingFigures) -> Iterator[str]:
    origin = "the caps were those of the run that it is compared with" if sizing.fixed else f"the aim was {sizing.asked_multiple:g}"
    app = f"an app node used {sizing.app_use_cores:.3f} cores, so its cap was {sizing.achieved_multiple:.2f} times its use"
    yield f"Before the fault, {app}; {origin}."
    yield f"The core node used {sizing.core_use_cores:.3f} cores, and was throttled in {sizing.core_throttled_share:.0%} of its periods."
    if sizing.consul_cap_cores:
        yield f"A Consul server used {sizing.consul_use_cores:.3f} of its {sizing.consul_cap_cores:.3f} cores."
