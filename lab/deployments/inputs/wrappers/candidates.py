"""Picks the log shipper among the Helm releases of a *wrapper*, such as a helmfile."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Generic, TypeVar

from lab.core.errors import Refused
from lab.core.formatting import join_with_and
from lab.deployments.formats.table import FORMATS, format_named
from lab.deployments.inputs.discovery.programs import (
    is_other_program,
    other_program_title,
    shipper_title,
)
from lab.deployments.inputs.sources import chart as charts
from lab.experiments.shipper import ShipperInput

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
    candidates: Sequence[Candidate[T]], options: ShipperInput, wrapper_label: str, user_chart: str
) -> Candidate[T]:
    """Return the shipper's release.

    --release narrows the candidates. If several are left, the only one with `user_chart` wins (a
    chart that the user gives in place of the wrapper's), or else the only one named like a shipper.

    Raises:
        UnknownRelease: no release matches --release.
        Refused: the wrapper has no release, or the choice is unclear.
    """
    failure = f"use {wrapper_label}"
    if not candidates:
        raise Refused(failure, "it installs no release", "give the file that installs the shipper")

    remaining = _narrow_by_release(candidates, options.release, wrapper_label)
    named_like_shippers = _named_like_shippers(remaining, options.program)
    of_user_chart = _of_chart(remaining, charts.chart_name(user_chart)) if user_chart else []
    for group in (remaining, of_user_chart, named_like_shippers):
        if len(group) == 1:
            return group[0]

    names = _distinct_names(remaining)
    if options.release or len(names) == 1:  # Another --release would not help.
        cause = f"it has {len(remaining)} releases named {names[0]}"
        raise Refused(failure, cause, "give a file or a folder that has only one of them")
    most_likely = (of_user_chart or named_like_shippers or remaining)[0]
    advice = f"select one, for example: --release {most_likely.name}"
    raise Refused(failure, f"it has several releases: {_list_names(names)}", advice)


def _narrow_by_release(
    candidates: Sequence[Candidate[T]], release: str, wrapper_label: str
) -> Sequence[Candidate[T]]:
    """Return the candidates whose name is that of --release, or else whose chart has that name."""
    if not release:
        return candidates
    by_name = [candidate for candidate in candidates if candidate.name == release]
    if matches := by_name or _of_chart(candidates, release):
        return matches

    names = _distinct_names(candidates)
    most_likely = next((name for name in names if shipper_title(name)), names[0])
    cause = f"{wrapper_label} has only {_list_names(names)}"
    raise UnknownRelease(f"find the release {release}", cause, f"--release {most_likely}")


def _distinct_names(candidates: Sequence[Candidate[T]]) -> list[str]:
    return list(dict.fromkeys(candidate.name for candidate in candidates))


def _of_chart(candidates: Sequence[Candidate[T]], chart_name: str) -> list[Candidate[T]]:
    return [candidate for candidate in candidates if candidate.chart_name == chart_name]


def _named_like_shippers(candidates: Sequence[Candidate[T]], program: str) -> list[Candidate[T]]:
    """Return the releases that are named like the user's --program, or like any known shipper.

    A shipper is *supported* if the lab can parse its config. These are preferred, unless the user
    asks for an unsupported one, as with `--program other`.
    """
    prefers_unsupported = is_other_program(program)
    formats = [format_named(program)] if program and not prefers_unsupported else FORMATS.values()

    supported = []
    unsupported = []
    for candidate in candidates:
        names = f"{candidate.name} {candidate.chart_name}"
        if any(known.program_pattern.search(names) for known in formats):
            supported.append(candidate)
        if other_program_title(names):
            unsupported.append(candidate)
    if prefers_unsupported:
        return unsupported or supported
    return supported or unsupported


def _list_names(names: list[str]) -> str:
    if len(names) > _NAMES_LISTED_MAX:
        names = [*names[:_NAMES_LISTED_MAX], "others"]
    return join_with_and(names)
