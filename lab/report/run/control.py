"""Finds the control of a run: the same workload on the same nodes, without a fault. Only the pair shows what the fault did."""

import math
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import asdict, dataclass
from datetime import datetime
from pathlib import Path
from typing import Any

from lab.checkers.verdict import Verdict
from lab.core.errors import LabError
from lab.core.stored import subfolders_with_file
from lab.history.history import HISTORY_FILE, History
from lab.report.chain_figures import FIGURES, INCIDENT_FIGURES, INCIDENT_FIGURES_WITH_LATENCIES, format_figure
from lab.report.folder import display_name, read_and_judge, read_header

TIME_APART_S_MAX = 24 * 3600.0
"""A control must be at most this far away in time, because a machine may be faster or slower on another day."""
CPU_CAP_TOLERANCE_SHARE = 0.05
"""The measured CPU caps of a control may differ by this share, because each run sizes its own nodes."""
SHARED_SETTINGS = ("workload", "shape", "kubernetes", "consul", "vault", "neighbour", "clusters", "components")
"""A control must share these settings. A field that only one run has comes from another version of the lab and is ignored."""


@dataclass(frozen=True, slots=True)
class ControlRun:
    """A control is identified by the name of its folder, and has its own verdict."""

    name: str
    verdict: Verdict

    def comparison_rows(self, verdict: Verdict) -> list[tuple[str, str, str]]:
        """Return the headline figures of a run and of its control."""
        shown = [*INCIDENT_FIGURES_WITH_LATENCIES, *(figure for figure in FIGURES if figure not in INCIDENT_FIGURES)]
        pairs = [(figure, figure.of(verdict), figure.of(self.verdict)) for figure in shown]
        figures = [
            (figure.title, format_figure(own, figure.unit), format_figure(other, figure.unit))
            for figure, own, other in pairs
            if (own, other) != (None, None)
        ]
        return [
            ("verdict", verdict.verdict, self.verdict.verdict),
            ("links that fired", _format_fired_links(verdict), _format_fired_links(self.verdict)),
            *figures,
        ]


def find_control_run(folder: Path, history: History) -> ControlRun | None:
    """Return the control among the run's sibling folders that is nearest in time. A run without a fault has no control."""
    if not history.header["experiment"]["faults"]:
        return None
    apart_s: dict[Path, float] = {}
    for other in subfolders_with_file(HISTORY_FILE, folder.resolve().parent):
        with suppress(LabError):
            if _is_control_candidate(header := read_header(other), history.header.fields) and (other / "verdict.json").is_file():
                apart_s[other] = _time_apart_s(header, history.header.fields)
    for other in sorted((other for other in apart_s if apart_s[other] <= TIME_APART_S_MAX), key=apart_s.__getitem__):
        with suppress(LabError):
            other_history, verdict = read_and_judge(other)  # It is judged again, because another version may have written its verdict.
            if _cpu_caps_match(_cpu_caps(history), _cpu_caps(other_history)):
                return ControlRun(display_name(other.name), verdict)
    return None


def _cpu_caps(history: History) -> dict[str, float]:
    """Return the CPU caps that the run had, in cores."""
    caps = history.sizing.caps
    return {name: cores for name, cores in asdict(caps).items() if cores} if caps else {}


def _cpu_caps_match(own: Mapping[str, float], other: Mapping[str, float]) -> bool:
    return own.keys() == other.keys() and all(math.isclose(own[name], other[name], rel_tol=CPU_CAP_TOLERANCE_SHARE) for name in own)


def _is_control_candidate(header: Mapping[str, Any], run: Mapping[str, Any]) -> bool:
    own, other = run["experiment"], header["experiment"]
    same = all(_settings_agree(own.get(name), other.get(name)) for name in SHARED_SETTINGS)
    places = [(fields.get("world"), (fields.get("host") or {}).get("server")) for fields in (header, run)]
    return (
        same
        and not other["faults"]
        and not other["remedies"]
        and not other.get("runbook")
        and not other.get("hold")
        and places[0] == places[1]
    )


def _settings_agree(own: Any, other: Any) -> bool:
    if isinstance(own, Mapping) and isinstance(other, Mapping):
        return all(own[name] == other[name] for name in own.keys() & other.keys())
    return own is None or other is None or bool(own == other)


def _time_apart_s(header: Mapping[str, Any], run: Mapping[str, Any]) -> float:
    own, other = (fields.get("started_utc") for fields in (header, run))
    return abs((datetime.fromisoformat(own) - datetime.fromisoformat(other)).total_seconds()) if own and other else TIME_APART_S_MAX


def _format_fired_links(verdict: Verdict) -> str:
    return ", ".join(str(result.link) for result in verdict.links if result.status == "fired") or "none"
