"""Writes the report's section "The machine".

Whether nodes starve depends on the machine, so a run checks the machine before it injects a fault.
The section reports that check: the nodes' *caps* (their CPU limits), their use of CPU, and each
*correction*, which is a change that the lab made to fit the run to the machine.
"""

from collections.abc import Iterator

from lab.checkers.missed_links import system_cpu_share_in_flood
from lab.checkers.run_times import RunTimes
from lab.checkers.system_cpu import margin_of_app_nodes
from lab.history.history import History
from lab.history.sizing import MachineCheck, SizingFigures


def describe_machine(history: History) -> list[str]:
    """Return the sentences of the section, or none if the run did not check the machine."""
    record = history.sizing
    check = record.machine_check
    if check is None:
        return []

    host = history.header["host"]
    system = f"Linux {host['kernel']} and cgroup {host['cgroup']}"
    sentences = [f"The machine has {host['cores']} cores, {system}."]
    sentences += _describe_caps(check)
    if record.sizing:
        sentences += _describe_cpu_use(record.sizing)

    if check.system_cpu_share is not None:
        when = " before this run" if check.share_from_earlier_run else ""
        sentences.append(
            f"On a full node, kubelet and runtime kept {check.system_cpu_share:.0%} "
            f"of their normal CPU{when}."
        )
    sentences += _describe_cpu_weight(history)

    for reason in record.correction_reasons:
        sentences.append(f"The lab adapted the run to this machine: {reason}.")
    return sentences


def _describe_caps(check: MachineCheck) -> Iterator[str]:
    """Yield a sentence for each group of nodes that had the same cap."""
    nodes_by_cap: dict[str, list[str]] = {}
    for node, limits in check.nodes.items():
        cores = "pinned to one core" if len(limits.cpus) == 1 else f"on {len(limits.cpus)} cores"
        cap = f"{limits.cap_cores:g} cores per {limits.period_s:g} s, {cores}"
        nodes_by_cap.setdefault(cap, []).append(node.removeprefix("cascade-lab-"))

    for cap, nodes in nodes_by_cap.items():
        yield f"The cap read back from {', '.join(nodes)} was {cap}."


def _describe_cpu_use(sizing: SizingFigures) -> Iterator[str]:
    if sizing.fixed:
        origin_of_cap = "the caps were those of the run that it is compared with"
    else:
        origin_of_cap = f"the aim was {sizing.asked_multiple:g}"
    yield (
        f"Before the fault, an app node used {sizing.app_use_cores:.3f} cores, "
        f"so its cap was {sizing.achieved_multiple:.2f} times its use; {origin_of_cap}."
    )

    yield (
        f"The core node used {sizing.core_use_cores:.3f} cores, "
        f"and was throttled in {sizing.core_throttled_share:.0%} of its periods."
    )
    if sizing.consul_cap_cores:
        yield (
            f"A Consul server used {sizing.consul_use_cores:.3f} "
            f"of its {sizing.consul_cap_cores:.3f} cores."
        )


def _describe_cpu_weight(history: History) -> Iterator[str]:
    """Say that the lab chose the pods' CPU weight, and what that left the kubelet in the flood."""
    if ratio := history.sizing.pods_weight_ratio:
        yield (
            f"The pods had {ratio:.0f} times the CPU weight of the kubelet. "
            "This weight is the lab's choice (shape.pods_weight), and is not known from the "
            "incident. With a high weight, a full node starves its kubelet."
        )

    times = RunTimes.from_history(history)
    margin = margin_of_app_nodes(history, times) if times else None
    if margin is not None:
        yield (
            f"The app nodes' margin was {margin:.2f}: on a full node, the weights leave kubelet "
            "and runtime that multiple of the CPU that they use at rest. "
            "To compare your own nodes, run lab margin --context NAME."
        )

    share = system_cpu_share_in_flood(history, times) if times else None
    if share is not None:
        yield (
            f"In the flood, kubelet and runtime kept {share:.0%} of their normal CPU "
            "(the median of the flooded nodes' samples)."
        )
