"""Finds the control of a run: the same workload on the same nodes, without a fault. Only the pair shows what the fault did."""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from typing import Any

from lab.checkers.verdict import Verdict
from lab.core.errors import LabError
from lab.core.stored import folders_with
from lab.history.history import HISTORY_FILE, History
from lab.report.chain_figures import FIGURES, formatted
from lab.report.folder import read
from lab.report.serve.run_index import display_name, read_header

TIME_APART_S_MAX = 24 * 3600.0
"""A control must be at most this far away in time, because a machine may be faster or slower on another day."""
SHARED_SETTINGS = ("workload", "shape", "consul", "vault", "neighbour", "components")
"""A control must share these settings. A field that only one run has comes from another version of the lab and is ignored."""


@dataclass(frozen=True, slots=True)
class Control:
    """A control is identified by the name of its folder, and has its own verdict."""

    name: str
    verdict: Verdict

    def rows(self, verdict: Verdict) -> list[tuple[str, str, str]]:
        """Return the headline figures of a run and of its control."""
        pairs = [(figure, figure.of(verdict), figure.of(self.verdict)) for figure in FIGURES]
        figures = [
            (figure.title, formatted(own, figure.unit), formatted(other, figure.unit))
            for figure, own, other in pairs
            if (own, other) != (None, None)
        ]
        return [("verdict", verdict.verdict, self.verdict.verdict), ("links that fired", _fired(verdict), _fired(self.verdict)), *figures]


def control_of(folder: Path, history: History) -> Control | None:
    """Return the control among the run's sibling folders that is nearest in time. A run without a fault has no control."""
    if not history.header["experiment"]["faults"]:
        return None
    apart_s: dict[Path, float] = {}
    for other in folders_with(HISTORY_FILE, folder.resolve().parent):
        with suppress(LabError):
            if _is_control(header := read_header(other), history.header.fields) and (other / "verdict.json").is_file():
                apart_s[other] = _apart_s(header, history.header.fields)
    nearest = min(apart_s, key=lambda other: apart_s[other], default=None)
    if nearest is None or apart_s[nearest] > TIME_APART_S_MAX:
        return None
    try:
        return Control(display_name(nearest.name), read(nearest)[1])  # judged again, as another version may have judged it
    except LabError:
        return None


def _is_control(header: Mapping[str, Any], run: Mapping[str, Any]) -> bool:
    own, other = run["experiment"], header["experiment"]
    same = all(_alike(own.get(name), other.get(name)) for name in SHARED_SETTINGS)
    places = [(fields.get("world"), (fields.get("host") or {}).get("server")) for fields in (header, run)]
    return same and not other["faults"] and not other["remedies"] and places[0] == places[1]


def _alike(own: Any, other: Any) -> bool:
    if isinstance(own, Mapping) and isinstance(other, Mapping):
        return all(own[name] == other[name] for name in own.keys() & other.keys())
    return own is None or other is None or bool(own == other)


def _apart_s(header: Mapping[str, Any], run: Mapping[str, Any]) -> float:
    own, other = (fields.get("started_utc") for fields in (header, run))
    return abs((datetime.fromisoformat(own) - datetime.fromisoformat(other)).total_seconds()) if own and other else TIME_APART_S_MAX


def _fired(verdict: Verdict) -> str:
    return ", ".join(str(result.link) for result in verdict.links if result.status == "fired") or "none"
