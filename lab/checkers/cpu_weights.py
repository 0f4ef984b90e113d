"""Tells of the CPU weights that changed during a run, which `lab.probes.cpu_weights` has recorded."""

from lab.checkers.links.nodes_not_ready import join_names
from lab.core.formatting import pluralize
from lab.history.history import History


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
