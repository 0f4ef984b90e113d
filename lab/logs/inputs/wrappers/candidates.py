"""Picks the log shipper among the Helm releases of a *wrapper*, such as a helmfile."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Generic, TypeVar

from lab.core.errors import Refused
from lab.core.formatting import join_with_and
from lab.logs.deployment import ShipperInput
from lab.logs.formats.table import FORMATS, format_named
from lab.logs.inputs import chart as charts
from lab.logs.inputs.programs import is_other_program, other_program_title, shipper_title

_NAMES_LISTED_MAX = 10
T = TypeVar("T")


class UnknownRelease(Refused):
    """A wrapper lacks the release that the user names. One of its releases may generate it."""


@dataclass(frozen=True, slots=True)
class Candidate(Generic[T]):
    """Holds a release as the wrapper writes it. `content` is what the caller needs to render it."""

    name: str
    chart: str
    content: T

    @property
    def chart_name(self) -> str:
        """Return "vector" for a chart such as "./charts/vector/"."""
        return self.chart.rstrip("/").rpartition("/")[2]


def choose_shipper(
    candidates: Sequence[Candidate[T]], source: ShipperInput, wrapper: str, given_chart: str
) -> Candidate[T]:
    """Return the shipper's release.

    --release narrows the candidates by their names, or else by their charts. If several are left,
    the only one with the user's chart wins, or else the only one that is named like a shipper.

    Args:
        candidates: all releases of the wrapper.
        source: the user's options.
        wrapper: the wrapper's name in messages.
        given_chart: the chart that the user gives in place of the wrapper's own, or "".
    """
    failure = f"use {wrapper}"
    if not candidates:
        raise Refused(failure, "it installs no release", "give the file that installs the shipper")

    names = list(dict.fromkeys(candidate.name for candidate in candidates))
    if source.release:
        by_name = [candidate for candidate in candidates if candidate.name == source.release]
        candidates = by_name or _of_chart(candidates, source.release)
    if not candidates:
        likely = next(filter(shipper_title, names), names[0])
        cause = f"{wrapper} has only {_list_names(names)}"
        raise UnknownRelease(f"find the release {source.release}", cause, f"--release {likely}")

    shippers = _named_like_shippers(candidates, source.program)
    of_chart = _of_chart(candidates, charts.chart_name(given_chart)) if given_chart else []
    for group in (candidates, of_chart, shippers):
        if len(group) == 1:
            return group[0]

    if source.release or len(names) == 1:
        cause = f"it has {len(candidates)} releases named {candidates[0].name}"
        raise Refused(failure, cause, "give a file or a folder that has only one of them")
    example = (of_chart or shippers or candidates)[0]
    advice = f"select one, for example: --release {example.name}"
    raise Refused(failure, f"it has several releases: {_list_names(names)}", advice)


def _of_chart(candidates: Sequence[Candidate[T]], chart_name: str) -> list[Candidate[T]]:
    return [candidate for candidate in candidates if candidate.chart_name == chart_name]


def _named_like_shippers(candidates: Sequence[Candidate[T]], program: str) -> list[Candidate[T]]:
    """Return the releases that are named like the user's --program, or like any known shipper.

    Programs whose configs the lab can parse come first, unless the user asks for another kind.
    """
    prefers_other = is_other_program(program)
    formats = [format_named(program)] if program and not prefers_other else FORMATS.values()

    parsed = []
    unparsed = []
    for candidate in candidates:
        names = f"{candidate.name} {candidate.chart_name}"
        if any(known.program_pattern.search(names) for known in formats):
            parsed.append(candidate)
        if other_program_title(names):
            unparsed.append(candidate)
    if prefers_other:
        return unparsed or parsed
    return parsed or unparsed


def _list_names(names: list[str]) -> str:
    if len(names) > _NAMES_LISTED_MAX:
        names = [*names[:_NAMES_LISTED_MAX], "others"]
    return join_with_and(names)
