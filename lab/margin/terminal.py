"""Writes the result of `lab margin` as paragraphs for the terminal."""

import math
from collections.abc import Callable, Iterator, Sequence

from lab.core.errors import Command
from lab.core.formatting import join_with_and, pluralize
from lab.core.margin import LOW_MARGIN
from lab.margin.result import Containers, Figures, NodeGroup, PodFindings, Survey, Use
from lab.margin.steps import COMMAND_LINE

NAMES_MAX = 3
WORKLOADS_MAX = 10

TEXT_BY_SOURCE = {
    "cadvisor": "read from cAdvisor",
    "daemonset": "read by the DaemonSet",
    "equal_node": "read on an equal node",
    "reservation": "derived from the enforced reservation",
    "talos": "derived: Talos' own setting",
    "default": "derived: the default",
}


def describe_survey(survey: Survey) -> Iterator[str]:
    """Yield the lines: the groups of nodes, the pods, and then the conclusion."""
    for group in survey.groups:
        yield ""
        yield from _describe_group(group)

    yield ""
    if survey.pods is None:
        yield f"The log shippers and Consul agents are unknown. {survey.pods_error}"
    else:
        yield from _describe_pods(survey.pods)

    yield ""
    yield _conclude(survey)
    yield "docs/cascade/margin.md explains the margin and the steps."


def _describe_group(group: NodeGroup) -> Iterator[str]:
    names = list(group.nodes[:NAMES_MAX])
    if len(group.nodes) > NAMES_MAX:
        names.append(f"{len(group.nodes) - NAMES_MAX:,} more")
    yield f"{group.status.upper()}: {pluralize(len(group.nodes), 'node')} ({join_with_and(names)})"

    rows = list(_figure_rows(group.figures, group.nodes[0])) if group.figures else []
    if group.reason:
        rows.append(("reason", group.reason))
    if group.assumption:
        rows.append(("assumes", group.assumption))
    if group.step:
        first_line, *further_lines = group.step.splitlines()
        rows += [("step", first_line), *(("", line) for line in further_lines)]

    for label, text in rows:
        if COMMAND_LINE.match(text):
            yield f"  {label:<11}" + Command(text)
        else:
            yield f"  {label:<9}{text}"


def _figure_rows(figures: Figures, worst_node: str) -> Iterator[tuple[str, str]]:
    yield "margin", f"{_format_range(figures.margin, figures.margin_max)} on {worst_node}"
    yield "cores", f"{figures.cores:g}, with cgroup v{figures.cgroup_version}"

    for number, entry in enumerate(figures.weights):
        cgroup = f"{entry.cgroup} ({', '.join(entry.holds) or 'perhaps the runtime'})"
        label = "" if number else "weights"
        yield label, f"{entry.weight} for {cgroup}, {TEXT_BY_SOURCE[entry.source]}"

    for number, use in enumerate(figures.uses):
        yield "" if number else "use", f"{_format_use(use)} cores in {use.cgroup}"


def _format_range(low: float, high: float) -> str:
    """Round outwards, so that the printed range contains the computed one."""
    if math.isclose(low, high):
        # A margin just below a threshold must not look as if it met it.
        return _format_margin(low, math.floor)
    return f"{_format_margin(low, math.floor)} to {_format_margin(high, math.ceil)}"


def _format_margin(margin: float, to_whole: Callable[[float], int]) -> str:
    """Give more digits below the threshold, where the ends of a range decide the status."""
    decimals = 2 if margin < LOW_MARGIN else 1
    return f"{to_whole(margin * 10**decimals) / 10**decimals:.{decimals}f}"


def _format_use(use: Use) -> str:
    return " to ".join(dict.fromkeys(f"{cores:.3f}" for cores in (use.cores, use.cores_max)))


def _describe_pods(pods: PodFindings) -> Iterator[str]:
    if shippers := pods.shippers_without_cpu_limit:
        yield "These log shippers have no CPU limit, so they can cause a burst:"
        yield from _list_containers(shippers)
    else:
        yield "No log shipper that the lab knows by name lacks a CPU limit."

    if agents := pods.consul_agents_in_pods:
        count = pluralize(sum(entry.pods for entry in agents), "Consul agent")
        yield f"The pods hold at least {count}, and each pod that moves changes the gossip pool:"
        yield from _list_containers(agents)
    else:
        yield "No sidecar's command starts a Consul agent, but a script in an image could."

    if possible_agents := pods.possible_consul_agents:
        yield "These sidecars have Consul's image and a script, which may start an agent:"
        yield from _list_containers(possible_agents)


def _list_containers(entries: Sequence[Containers]) -> Iterator[str]:
    for entry in entries[:WORKLOADS_MAX]:
        pods = pluralize(entry.pods, "pod")
        yield f"  {entry.container} in {entry.workload}, namespace {entry.namespace} ({pods})"
    if len(entries) > WORKLOADS_MAX:
        yield f"  --json lists {len(entries) - WORKLOADS_MAX:,} more."


def _conclude(survey: Survey) -> str:
    low = survey.count("critical", "low")
    unknown = survey.count("unknown")
    ok = survey.count("ok")
    return (
        f"Of {pluralize(low + unknown + ok, 'node')}, the margin is below {LOW_MARGIN:g} on "
        f"{low:,}, unknown on {unknown:,}, and high enough on {ok:,}."
    )
