"""Finds the *control* of a run: a run of the same workload on the same nodes, without a fault.

Only the pair shows what the fault did, so the report compares the two. The search reads the headers
of the run's sibling folders and keeps those with the same settings. It then judges these
candidates, nearest in time first, until one also had the same CPU caps.
"""

import math
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import asdict, dataclass
from datetime import datetime
from pathlib import Path
from typing import Any, NamedTuple

from lab.checkers.verdict import Verdict
from lab.core.errors import LabError
from lab.core.stored import subfolders_with_file
from lab.history.history import HISTORY_FILE, History
from lab.report.chain_figures import (
    FIGURES,
    INCIDENT_FIGURES,
    INCIDENT_FIGURES_WITH_LATENCIES,
    format_figure,
)
from lab.report.folder import display_name, read_and_judge, read_header

TIME_APART_S_MAX = 24 * 3600.0
"""A control must be this near in time, because a machine may be faster or slower on another day."""
CPU_CAP_TOLERANCE_SHARE = 0.05
"""The CPU caps of a control may differ by this share, because each run sizes its own nodes."""
SHARED_SETTINGS = (
    "workload",
    "shape",
    "kubernetes",
    "consul",
    "vault",
    "neighbour",
    "clusters",
    "components",
)
"""A control must agree with the run in these groups of the experiment's fields."""

Header = Mapping[str, Any]
"""The fields of a history's first event, which has the experiment and the machine."""


class ComparisonRow(NamedTuple):
    """Holds one figure of a run and of its control, as text."""

    title: str
    of_run: str
    of_control: str


@dataclass(frozen=True, slots=True)
class ControlRun:
    """Holds the name of a control's folder, and the control's verdict."""

    name: str
    verdict: Verdict

    def comparison_rows(self, verdict: Verdict) -> list[ComparisonRow]:
        """Compare the run that has `verdict` with this control. Omit figures that neither has."""
        control = self.verdict
        rows = [
            ComparisonRow("verdict", verdict.verdict, control.verdict),
            ComparisonRow("links that fired", _fired_links(verdict), _fired_links(control)),
        ]

        further_figures = [figure for figure in FIGURES if figure not in INCIDENT_FIGURES]
        for figure in [*INCIDENT_FIGURES_WITH_LATENCIES, *further_figures]:
            values = [figure.of(verdict), figure.of(control)]
            if any(value is not None for value in values):
                texts = [format_figure(value, figure.unit) for value in values]
                rows.append(ComparisonRow(figure.title, *texts))
        return rows


def _fired_links(verdict: Verdict) -> str:
    numbers = [str(result.link) for result in verdict.links if result.status == "fired"]
    return ", ".join(numbers) or "none"


def find_control_run(folder: Path, history: History) -> ControlRun | None:
    """Return the control of the run in `folder`, if any. A run without a fault has no control."""
    if not history.header["experiment"]["faults"]:
        return None

    for candidate in _candidates_nearest_first(folder, history.header.fields):
        with suppress(LabError):
            # Judge the candidate again, because another version may have written its verdict.
            candidate_history, verdict = read_and_judge(candidate)
            if _have_same_cpu_caps(history, candidate_history):
                return ControlRun(display_name(candidate.name), verdict)
    return None


def _candidates_nearest_first(folder: Path, run: Header) -> list[Path]:
    """Return the sibling folders that have a verdict, and whose header fits a control."""
    apart_s: dict[Path, float] = {}
    for sibling in subfolders_with_file(HISTORY_FILE, folder.resolve().parent):
        with suppress(LabError):
            header = read_header(sibling)
            if _could_be_control(header, run) and (sibling / "verdict.json").is_file():
                apart_s[sibling] = _time_apart_s(header, run)

    near_enough = [sibling for sibling in apart_s if apart_s[sibling] <= TIME_APART_S_MAX]
    return sorted(near_enough, key=lambda sibling: apart_s[sibling])


def _could_be_control(candidate: Header, run: Header) -> bool:
    experiment = candidate["experiment"]
    for group in SHARED_SETTINGS:
        if not _settings_agree(run["experiment"].get(group), experiment.get(group)):
            return False

    if experiment["faults"] or experiment.get("runbook") or experiment.get("hold"):
        return False
    return candidate.get("world") == run.get("world") and _server(candidate) == _server(run)


def _settings_agree(first: Any, second: Any) -> bool:
    # A field that only one run has comes from another version of the lab, and is ignored.
    if isinstance(first, Mapping) and isinstance(second, Mapping):
        return all(first[name] == second[name] for name in first.keys() & second.keys())
    return first is None or second is None or bool(first == second)


def _server(header: Header) -> object:
    host = header.get("host") or {}
    return host.get("server")


def _time_apart_s(first: Header, second: Header) -> float:
    """Return the time between the starts of two runs. An unknown start ranks last."""
    first_start = first.get("started_utc")
    second_start = second.get("started_utc")
    if not first_start or not second_start:
        return TIME_APART_S_MAX

    apart = datetime.fromisoformat(first_start) - datetime.fromisoformat(second_start)
    return abs(apart.total_seconds())


def _have_same_cpu_caps(run: History, candidate: History) -> bool:
    run_caps = _cpu_caps_cores(run)
    candidate_caps = _cpu_caps_cores(candidate)
    return run_caps.keys() == candidate_caps.keys() and all(
        math.isclose(cores, candidate_caps[name], rel_tol=CPU_CAP_TOLERANCE_SHARE)
        for name, cores in run_caps.items()
    )


def _cpu_caps_cores(history: History) -> dict[str, float]:
    caps = history.sizing.caps
    if not caps:
        return {}
    return {name: cores for name, cores in asdict(caps).items() if cores}
