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
from lab.report.serve.run_index import opening_of, shown

APART_S_MAX = 24 * 3600.0
"""Chosen: a machine may be faster or slower on another day."""
SAME = ("workload", "shape", "consul", "vault", "neighbour", "components")
"""Settings of an experiment that the control shares. Those that only one of them has are from another version of the lab."""


@dataclass(frozen=True, slots=True)
class Control:
    """The control of a run: the name of its folder, and its verdict."""

    name: str
    verdict: Verdict

    def rows(self, verdict: Verdict) -> list[tuple[str, str, str]]:
        """The headline figures of a run and of its control."""
        pairs = [(figure, figure.of(verdict), figure.of(self.verdict)) for figure in FIGURES]
        figures = [
            (figure.title, formatted(own, figure.unit), formatted(other, figure.unit))
            for figure, own, other in pairs
            if (own, other) != (None, None)
        ]
        return [("verdict", verdict.verdict, self.verdict.verdict), ("links that fired", _fired(verdict), _fired(self.verdict)), *figures]


def control_of(folder: Path, history: History) -> Control | None:
    """The control next to the run in `folder`, the nearest in time; None if there is none, or if the run itself has no fault."""
    if not history.header["experiment"]["faults"]:
        return None
    apart_s: dict[Path, float] = {}
    for other in folders_with(HISTORY_FILE, folder.resolve().parent):
        with suppress(LabError):
            if _is_control(opening := opening_of(other), history.header.fields) and (other / "verdict.json").is_file():
                apart_s[other] = _apart_s(opening, history.header.fields)
    nearest = min(apart_s, key=lambda other: apart_s[other], default=None)
    if nearest is None or apart_s[nearest] > APART_S_MAX:
        return None
    try:
        return Control(shown(nearest.name), read(nearest)[1])  # judged again, as another version may have judged it
    except LabError:
        return None


def _is_control(opening: Mapping[str, Any], run: Mapping[str, Any]) -> bool:
    own, other = run["experiment"], opening["experiment"]
    same = all(_alike(own.get(name), other.get(name)) for name in SAME)
    places = [(fields.get("world"), (fields.get("host") or {}).get("server")) for fields in (opening, run)]
    return same and not other["faults"] and not other["remedies"] and places[0] == places[1]


def _alike(own: Any, other: Any) -> bool:
    if isinstance(own, Mapping) and isinstance(other, Mapping):
        return all(own[name] == other[name] for name in own.keys() & other.keys())
    return own is None or other is None or bool(own == other)


def _apart_s(opening: Mapping[str, Any], run: Mapping[str, Any]) -> float:
    own, other = (fields.get("started_utc") for fields in (opening, run))
    return abs((datetime.fromisoformat(own) - datetime.fromisoformat(other)).total_seconds()) if own and other else APART_S_MAX


def _fired(verdict: Verdict) -> str:
    return ", ".join(str(result.link) for result in verdict.links if result.status == "fired") or "none"
