"""Checks whether a run can be judged: it finished, its faults had an effect, every log line is accounted for, and the machine was not
too busy.
"""

from collections import Counter
from collections.abc import Sequence
from statistics import fmean
from typing import Any

from pydantic import Field

from lab.checkers import lost_port
from lab.checkers.doubts import Doubt, could_explain_any_result, could_hide_failure
from lab.checkers.headroom import headroom_warnings
from lab.checkers.links.nodes_not_ready import first_loss_times_s, injected_nodes, join_names, ready_intervals
from lab.checkers.result import LinkResult, VerdictPart
from lab.checkers.run_times import RunTimes
from lab.checkers.saturation import describe_saturation, saturation_advice
from lab.checkers.series import present_values, read_series
from lab.checkers.shippers import accounting_problems, read_log_accounting
from lab.core.nodes import KUBELET, PODS
from lab.core.requests import LoadRequest
from lab.history.history import History

LATE_SAMPLES_SHARE_MAX = 0.01
"""A larger share of late samples causes a warning. Late samples are marked but still valid."""
BUSY_MACHINE_LATE_SAMPLES_SHARE = 0.1
"""A larger share of late samples means that the machine was busy with other work, because the nodes' caps normally leave enough CPU for
the probes.
"""
LAB_CPU_CORES_MAX = 0.05
"""If samples were late and the lab's own processes used more cores than this, the lab may have delayed them itself."""

STEAL_TIME_SHARE_MAX = 0.1
"""The hypervisor may take this share of the machine's CPU during a run. Results do not change at 6 %, but do at 29 %."""

SYSTEM_CPU_SHARE_MAX, SAFE_SYSTEM_CPU_SHARE = 0.14, 1 / 3
"""Most nodes are lost if kubelet and runtime keep at most the first share of their normal CPU, and rarely above the second."""

DEFAULT_PODS_WEIGHT = 96.0
"""This is the default for histories without `shape.pods_weight`."""
PODS_WEIGHT_SHARE_MIN = 0.5
"""The pods must have this share of their intended weight. With the kubelet's default for 2 cores, no node is lost."""

SATURATED_REASON = "the machine itself was saturated, so this run proves nothing about nodes"


class LabCost(VerdictPart):
    """Holds the lab's own CPU use, and the number of samples that were late by more than 20 % of their interval."""

    cpu_cores_mean: float | None
    samples: int
    samples_late: int
    late_share: float = Field(ge=0, le=1)


def measure_lab_cost(history: History) -> LabCost:
    """Return the lab's CPU use and its late samples. The counts come from the `lab` event, or from the samples if it is missing."""
    event = history.last_event("lab")
    samples = list(history.events_of("sample"))
    total = int(event["samples"]) if event and event.get("samples") is not None else len(samples)
    late = int(event["samples_late"]) if event and event.get("samples_late") is not None else sum(bool(s.get("late")) for s in samples)
    cpu = event.get("cpu_cores_mean") if event else None
    if cpu is None and (measured := present_values(read_series(history, "lab_cpu_cores"))):
        cpu = round(fmean(measured), 4)
    return LabCost(cpu_cores_mean=cpu, samples=total, samples_late=late, late_share=min(1.0, late / total) if total else 0.0)


def find_doubts(history: History, times: RunTimes | None, requests: Sequence[LoadRequest] | None) -> list[Doubt]:
    """Return the doubts about the run as a whole."""
    reasons = []
    if times is None:
        reasons.append("the steady phase never ended, so there is nothing to compare with")
    if history.first_event("sample") is None:
        reasons.append("no samples were taken")
    if requests is not None and not requests:
        reasons.append("no user requests were recorded")
    return [
        *could_hide_failure(_unfinished_reasons(history)),
        *could_explain_any_result(_why_inconclusive(history)),
        *could_hide_failure([*reasons, *accounting_problems(read_log_accounting(history))]),
    ]


def _why_inconclusive(history: History) -> list[str]:
    """Return the reasons why the run proves nothing about the experiment, one sentence each."""
    missing = history.events_missing
    gap = [f"{missing:,} events are missing from the history: restore the file"] if missing else []
    cost = measure_lab_cost(history)
    busy = (
        [f"this machine was busy with other work: {_describe_late_samples(cost)}; stop it, then run again"]
        if cost.late_share > BUSY_MACHINE_LATE_SAMPLES_SHARE
        else []
    )
    nodes = [*_wrong_weight_reasons(history), *_untrusted_node_loss_reasons(history)]
    return [*gap, *_no_effect_reasons(history), *busy, *nodes, *lost_port.unknown_reasons(history)]


def _untrusted_node_loss_reasons(history: History) -> list[str]:
    """Check that the injected nodes were lost, and that the machine had CPU left when the first other node was.

    The verdict rests on that first loss. Later losses, and those of nodes without caps, only cause `_saturation_warnings`.
    """
    if (times := RunTimes.from_history(history)) is None:
        return []
    lost_s, injected = first_loss_times_s(history, times), injected_nodes(history)
    if survivors := [node for node in injected if node not in lost_s]:
        return [
            f"{join_names(survivors)} stayed Ready although the fault was to take it down, so this run proves nothing: lengthen the fault"
        ]
    first = next((node for node in lost_s if node not in injected), None)
    settings = prepared_settings(history)
    if first is None or "caps" not in settings or not (saturation := describe_saturation(history, settings, first, lost_s[first])):
        return []
    advice = saturation_advice(history.header["experiment"]["shape"]["cap_multiple"])
    return [f"{SATURATED_REASON}: {saturation}; {advice}"]


def _saturation_warnings(history: History, times: RunTimes) -> list[str]:
    """Warn of the nodes that were lost on a saturated machine, unless the verdict is unknown anyway."""
    settings, injected = prepared_settings(history), injected_nodes(history)
    lost_s = first_loss_times_s(history, times)
    doubtful = [node for node, at_s in lost_s.items() if node not in injected and describe_saturation(history, settings, node, at_s)]
    if not doubtful or _untrusted_node_loss_reasons(history):
        return []
    return [f"the machine itself was saturated before it lost {join_names(doubtful)}, so the number of lost nodes may be too high"]


def why_chain_unfinished(history: History, times: RunTimes, links: Sequence[LinkResult]) -> list[str]:
    """Return a reason if an expected link is quiet while lost nodes, short of CPU through steal time, have not returned.

    The later links fire when these nodes return and end their pods, so such a run does not show whether they would.
    """
    expected = history.header["experiment"]["expected"]["links"]
    if not any(result.status == "quiet" and result.link in expected for result in links):
        return []
    states, injected = ready_intervals(history, times.end_s), injected_nodes(history)
    away = [node for node in first_loss_times_s(history, times) if node not in injected and states[node][-1].ready != "True"]
    if not away or not _steal_time_warnings(history):
        return []
    return [f"steal time was high and {join_names(away)} never returned, so the quiet links prove nothing"]


def explain_surviving_nodes(share: float) -> str:
    """Explain that kubelet and runtime keep too much CPU on a full node for it to be lost."""
    return (
        f"kubelet and runtime keep {share:.0%} of their normal CPU on a full node, and nodes are reliably lost only up to "
        f"{SYSTEM_CPU_SHARE_MAX:.0%}; a shorter shape.kubelet_housekeeping_s or a higher shape.pods_weight lowers it"
    )


def _wrong_weight_reasons(history: History) -> list[str]:
    """Check the pods' CPU weight. Unless it is much larger than the kubelet's, a flood of logs starves the pods and not the node."""
    weights = prepared_settings(history).get("cpu_weights")
    if weights is None:
        return []
    ratio = weights[PODS] / weights[KUBELET]
    wanted = history.header["experiment"]["shape"].get("pods_weight", DEFAULT_PODS_WEIGHT)
    if ratio >= PODS_WEIGHT_SHARE_MIN * wanted:
        return []
    return [
        (
            f"the CPU weight of an app node's pods is {ratio:.1f} times that of its kubelet instead of {wanted:g} times: run `lab "
            "down`, then run again"
        )
    ]


def _no_effect_reasons(history: History) -> list[str]:
    """Return a sentence for each fault or remedy that had no visible effect."""
    experiment = history.header["experiment"]
    faults = Counter(fault["fault"] for fault in experiment.get("faults", []))
    remedies = Counter(remedy["remedy"] for remedy in experiment.get("remedies", []))
    seen = Counter(event["fault"] for event in history.events_of("fault") if event["change"] == "witnessed")
    return [
        *(f"fault {name} had no visible effect, so this run proves nothing" for name in sorted(faults - seen)),
        *(f"remedy {name} had no visible effect, so this run proves nothing" for name in sorted(remedies - seen)),
    ]


def collect_warnings(history: History, times: RunTimes | None, cost: LabCost) -> list[str]:
    """Return the warnings, which do not affect the verdict."""
    sizing = prepared_settings(history).get("sizing", {})
    sentences: list[str] = []
    if times:
        sentences += [*headroom_warnings(sizing), *_saturation_warnings(history, times)]
    if LATE_SAMPLES_SHARE_MAX < cost.late_share <= BUSY_MACHINE_LATE_SAMPLES_SHARE:
        sentences.append(_describe_late_samples(cost))
        if cost.cpu_cores_mean is not None and cost.cpu_cores_mean > LAB_CPU_CORES_MAX:
            sentences.append(f"the lab itself used {100 * cost.cpu_cores_mean:.1f} % of one core")
    return [*sentences, *_steal_time_warnings(history)]


def _steal_time_warnings(history: History) -> list[str]:
    """Warn if the hypervisor gave CPU time to other virtual machines, because that changes all figures."""
    shares = present_values(read_series(history, "host_stolen_ratio"))
    if not shares or fmean(shares) <= STEAL_TIME_SHARE_MAX:
        return []
    return [f"the hypervisor gave {fmean(shares):.0%} of this machine's CPU to other machines: run again at a quieter time"]


def _describe_late_samples(cost: LabCost) -> str:
    return f"{100 * cost.late_share:.1f} % of the samples were late ({cost.samples_late} of {cost.samples})"


def prepared_settings(history: History) -> dict[str, Any]:
    """Return the settings of the prepared system, which are empty if it was never prepared."""
    return next((dict(event["settings"]) for event in reversed(list(history.events_of("phase"))) if event.get("settings")), {})


def read_end_status(history: History) -> tuple[str, str]:
    """Return the status and reason of the last `end` event, or "interrupted" if there is none."""
    event = history.last_event("end")
    if event is None or event.get("status") not in {"completed", "aborted", "interrupted"}:
        return "interrupted", "the history ends without an end event"
    return str(event["status"]), str(event.get("reason") or "")


def _unfinished_reasons(history: History) -> list[str]:
    status, reason = read_end_status(history)
    return [] if status == "completed" else [f"the run was {status}{': ' + reason if reason else ''}"]
