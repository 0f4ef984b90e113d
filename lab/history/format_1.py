"""Upgrades a history of format 1 to format 2 while it is read. No other module knows format 1.

Format 1 grew over many releases, and leaves much unsaid that format 2 states: the fixes that a run
tests, the probes that ran, and the number and effects of each fault. The upgrade derives these from
what is there. It returns one event for each event, and leaves damage to the usual checks.
"""

import shlex
from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import pairwise
from typing import Any

from lab.agent.nodes import KUBELET, PODS, PODS_SLICE
from lab.core.reasons import code_of
from lab.experiments.experiment import Experiment
from lab.experiments.fixes import whole_platform_links
from lab.experiments.remedies import without_remedies
from lab.history.events import Event
from lab.history.experiment import StoredExperiment
from lab.history.faults import declared_fields

_Fields = Mapping[str, Any]

_ACTION_CHANGE_OF_REMEDY = {"open": "started", "healed": "released", "closed": "ended"}

_PROGRESS_WINDOW_S = 60.0
"""Unless its row says otherwise, a shipper is stuck if its backlog did not shrink in this time."""

_LOGS_REMOVED = (
    "The lab removes a deleted pod's log after 2 s, "
    "while the kubelet can leave it for up to a minute."
)
_SCENARIO_FIELDS: Mapping[str, dict[str, Any]] = {
    "short-lived-pods": {"worst_case": _LOGS_REMOVED, "needs_speed": True},
    "deleted-pods": {"worst_case": _LOGS_REMOVED},
    "backlog": {
        "worst_case": (
            "The lab rotates the log every 20 s. "
            "At this rate, a file of the default 10 MiB would last about 100 s."
        ),
        "needs_speed": True,
    },
}
"""These describe the scenarios as they were when a shipper test stored no steps."""


class Upgrader:
    """Upgrades the events of one history, which may arrive in portions. Other formats pass."""

    def __init__(self) -> None:
        self._is_format_1: bool | None = None
        self._stored: list[Event] = []
        self._fixes: list[str] = []
        self._has_own_hypothesis = False
        self._experiment: StoredExperiment | None = None
        self._first_remedy_step = 0
        self._changes: Counter[tuple[str, str]] = Counter()  # by the fault's name and the change
        self._injections: set[tuple[str, int]] = set()

    def upgrade(self, events: Sequence[Event]) -> Sequence[Event]:
        """Return the next events of the history as format 2 has them."""
        if self._is_format_1 is None and events:
            is_header = events[0].kind in ("run", "shipper_test")
            self._is_format_1 = is_header and events[0].get("format", 1) == 1
        if not self._is_format_1:
            return events

        self._stored += events
        return [event if event.kind == "sample" else self._upgrade(event) for event in events]

    def _upgrade(self, event: Event) -> Event:
        fields = dict(event.fields)
        match event.kind:
            case "run":
                fields |= self._header_fields(event) | _sizing_fields(event)
            case "correction":
                fields |= self._experiment_fields(event)
            case "phase":
                fields |= _sizing_fields(event)
            case "fault" if event["fault"] == "redeploy-agents":
                return replace(event, kind="action", fields=self._action_of_remedy(event))
            case "fault":
                fields = self._fault_fields(event) | fields
            case "recovery":
                fields.setdefault("reason_code", code_of(event["state"]).value)
            case "accounting" if "shippers" in fields:
                fields["shippers"] = [self._shipper_row(row, event) for row in event["shippers"]]
            case "shipper_test":
                fields |= {"format": 2, **_scenario_fields(event)}
        return replace(event, fields=fields)

    # The header

    def _header_fields(self, header: Event) -> dict[str, Any]:
        words = []
        with suppress(ValueError):  # A quotation is not closed.
            words = shlex.split(str(header.get("command")))
        self._fixes = [name for option, name in pairwise(words) if option == "--fix"]
        self._has_own_hypothesis = any(word.startswith("hypothesis_links=") for word in words)

        fields = self._experiment_fields(header)
        return fields | {"format": 2, "fixes": self._fixes, "probes": self._probes(header)}

    def _experiment_fields(self, event: Event) -> dict[str, Any]:
        if "experiment" not in event.fields:
            return {}

        experiment = event["experiment"]
        with suppress(ValueError, TypeError):  # It is damaged, or has a fault that is unknown here.
            self._first_remedy_step = len(experiment.get("runbook", ()))
            experiment = without_remedies(experiment, is_stored=True)
            self._experiment = StoredExperiment.model_validate(experiment)

            # An early run of a fix has stored only the hypothesis of the experiment that it fixes.
            if self._fixes and not self._has_own_hypothesis:
                links = whole_platform_links(Experiment.model_validate(experiment))
                experiment["hypothesis_links"] = links
        return {"experiment": experiment}

    def _probes(self, header: Event) -> list[str]:
        """Return the probes that the cascade's links need, as far as the experiment allows them."""
        # Every release has run these probes, and names Vault among the versions of its programs.
        versions = header.get("versions")
        is_release = isinstance(versions, dict) and "Vault" in versions
        if self._experiment is None or not (is_release or header.get("world") == "simulated"):
            return []

        probes = ["nodes", "pods", "node_cpu", "cri"]
        if self._experiment.workload.logging:
            probes += ["kafka", "tallies"]
        if self._experiment.workload.consul_and_vault:
            probes += ["gossip", "agent_read_ms", "consul_read_ms", "consul_write_ms"]
            if self._experiment.clusters.count == 1:
                probes += ["vault", "vault_login", "lb", "lb_answer_ms", "deploys"]
        return probes

    # Faults

    def _count_earlier_injections(self, event: Event) -> int:
        name = event["fault"]
        self._changes[name, event["change"]] += 1
        return max(1, self._changes[name, "open"], self._changes[name, "injected"]) - 1

    def _fault_fields(self, event: Event) -> dict[str, Any]:
        """Return a fault's number, effects and nodes, from its entry in the experiment."""
        name = event["fault"]
        earlier = self._count_earlier_injections(event)

        # Faults with the same name were injected in the order of their planned times.
        faults = self._experiment.faults if self._experiment else []
        entries = [fault.model_dump() for fault in faults]
        numbers = [number for number, entry in enumerate(entries) if entry["fault"] == name]
        numbers.sort(key=lambda number: _planned_start_s(entries[number]))
        number = numbers[earlier] if earlier < len(numbers) else None

        injection = (name, event.get("number", earlier))
        is_first_event = injection not in self._injections
        self._injections.add(injection)
        if "effects" in event.fields or not is_first_event:
            return {"number": number}

        # Sorting by length first puts worker10 after worker9.
        nodes = {sample["target"] for sample in self._samples("log_backlog_bytes")}
        app_nodes = sorted(nodes, key=lambda node: (len(node), node))
        settings = {} if number is None else entries[number]
        return {"number": number, **declared_fields(name, settings, app_nodes)}

    def _action_of_remedy(self, event: Event) -> dict[str, Any]:
        """Return the event of the runbook's step that `without_remedies` has made of a remedy."""
        earlier = self._count_earlier_injections(event)
        step = self._first_remedy_step + earlier
        fields = {
            "action": "new-gossip-key",
            "change": _ACTION_CHANGE_OF_REMEDY.get(event["change"], event["change"]),
            "number": -1 - earlier,  # The run's own actions have positive numbers.
            "step": step,
        }

        runbook = self._experiment.runbook if self._experiment else []
        if event["change"] == "open" and step < len(runbook):
            fields["settings"] = runbook[step].model_dump(
                include={"key", "verify", "share_at_once"}
            )
        if event["change"] == "witnessed":
            fields["evidence"] = "Consul's servers were restarted, and the pods are being replaced"
        return fields

    # The count of log lines

    def _shipper_row(self, stored: _Fields, accounting: Event) -> dict[str, Any]:
        """Return one shipper's row of an `accounting` event, with the keys that early ones lack."""
        row = dict(stored)

        if "unsent_at_pod_end" not in row:
            # Such a row counted the lines of evicted pods as a backlog until the pods were deleted.
            evicted_at_s = self._pod_times_s("evicting")
            has_terminating_pods = bool(evicted_at_s.keys() - self._pod_times_s("deleted").keys())
            if row.get("stuck") and row["missing_periods"] and has_terminating_pods:
                first_missing_s = round(accounting.at_s - row["missing_periods"][0][0], 1)
                if first_missing_s >= min(evicted_at_s.values()):
                    row["gone_with_pod"] += row["backlog"]
                    row["backlog"] = 0
            row["unsent_at_pod_end"] = row["gone_with_pod"]

        if "stuck" not in row:
            row["stuck"] = not self._made_progress(row["shipper"], accounting)
        row["stuck"] = row["backlog"] != 0 and bool(row["stuck"])
        return row

    def _made_progress(self, shipper: str, accounting: Event) -> bool:
        """Return whether a shipper's undelivered lines fell shortly before the run's clean-up."""
        phases = (event for event in self._stored if event.kind == "phase")
        end_s = next((phase for phase in phases if phase["phase"] == "heal"), accounting).at_s

        lines = []
        for sample in self._samples("shipper_undelivered_lines"):
            is_recent = end_s - _PROGRESS_WINDOW_S <= sample.at_s < end_s
            if is_recent and sample["target"] == shipper and sample["value"] is not None:
                lines.append(sample["value"])
        return bool(lines) and lines[-1] < max(lines)

    def _pod_times_s(self, change: str) -> dict[str, float]:
        pod_events = (event for event in self._stored if event.kind == "pod")
        return {event["pod"]: event.at_s for event in pod_events if event["change"] == change}

    def _samples(self, series: str) -> list[Event]:
        samples = (event for event in self._stored if event.kind == "sample")
        return [sample for sample in samples if sample["series"] == series]


def _planned_start_s(settings: _Fields) -> float:
    start_s = settings.get("inject_at_s")
    return start_s if isinstance(start_s, int | float) else 0


def _sizing_fields(event: Event) -> dict[str, Any]:
    if not isinstance(event.get("settings"), dict):
        return {}
    settings = dict(event["settings"])

    # The values for the run's machine were stored only if they corrected the experiment.
    if settings.get("corrections") and not settings.get("calibrated_values"):
        settings["calibrated_values"] = settings["corrections"]

    # Pods and kubelet competed within one slice.
    weights = settings.get("cpu_weights")
    if isinstance(weights, dict) and PODS in weights:
        kubelet = weights.get(KUBELET) or weights.get(f"{PODS_SLICE}/kubelet.service")
        settings["cpu_weights"] = {PODS_SLICE: weights[PODS], KUBELET: kubelet}
    return {"settings": settings}


def _scenario_fields(plan: Event) -> dict[str, Any]:
    """Return the scenarios of a shipper test's plan, with the fields that follow from steps."""
    if not isinstance(plan.get("scenarios"), list):
        return {}

    scenarios = []
    for scenario in plan["scenarios"]:
        has_no_steps = isinstance(scenario, dict) and "steps" not in scenario
        added = _SCENARIO_FIELDS.get(str(scenario.get("name"))) if has_no_steps else None
        scenarios.append(added | scenario if added else scenario)
    return {"scenarios": scenarios}
