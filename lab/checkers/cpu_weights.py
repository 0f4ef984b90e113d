"""Reports the CPU weights that changed during a run, and how much CPU the weights left kubelet and runtime."""

from statistics import fmean, median

from lab.checkers.links.log_flood import flood_period_s
from lab.checkers.links.nodes_not_ready import join_names
from lab.checkers.run_times import RunTimes
from lab.checkers.series import present_values, samples_between, steady_values
from lab.core.formatting import pluralize
from lab.history.history import History


def system_cpu_share_in_flood(history: History, times: RunTimes) -> float | None:
    """Return the median CPU use of the app nodes' kubelet and runtime in the flood, as a share of their steady use, if it was measured."""
    if (flood := flood_period_s(history, times)) is None:
        return None
    shares = []
    for node in history.targets("sidecar_cpu_cores"):
        samples = history.samples("system_services_cpu_cores", node)
        if (normal_cores := fmean(steady_values(samples, times) or [0.0])) > 0:
            shares += [cores / normal_cores for cores in present_values(samples_between(samples, *flood))]
    return median(shares) if shares else None


def restored_warnings(history: History) -> list[str]:
    """Return a warning if the lab had to restore a weight."""
    nodes = [event["node"] for event in history.events_of("cpu_weight") if event["change"] == "restored"]
    if not nodes:
        return []
    return [f"a CPU weight changed {pluralize(len(nodes), 'time')} on {join_names(sorted(set(nodes)))}, and the lab restored it"]


def unknown_reasons(history: History) -> list[str]:
    """Return a sentence if a weight stayed wrong, because the nodes were then not those of the experiment."""
    latest = {(event["node"], event["group"]): event["change"] for event in history.events_of("cpu_weight")}
    if not (nodes := sorted({node for (node, _), change in latest.items() if change != "restored"})):
        return []
    return [f"a CPU weight changed on {join_names(nodes)}, and the lab could not restore it: run `lab down`, then run again"]
