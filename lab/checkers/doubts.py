"""Defines a doubt about a run, and merges all doubts and links into one verdict."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Literal

from lab.checkers.result import LinkResult

Answer = Literal["held", "deviated", "unknown"]


@dataclass(frozen=True, slots=True)
class Doubt:
    """A doubt is something other than the experiment that could explain a result. A run with a doubt is never as expected.

    Args:
        reason: one sentence for the verdict.
        explains: the verdicts that it turns into unknown.
    """

    reason: str
    explains: tuple[Answer, ...]


def could_hide_failure(reasons: Iterable[str]) -> list[Doubt]:
    """Return doubts that rule out "held", such as missing samples. A link that fired still counts."""
    return [Doubt(reason, ("held",)) for reason in reasons]


def could_explain_any_result(reasons: Iterable[str]) -> list[Doubt]:
    """Return doubts that rule out both verdicts, such as a fault that had no effect."""
    return [Doubt(reason, ("held", "deviated")) for reason in reasons]


def merge_verdicts(links: Sequence[LinkResult], doubts: Sequence[Doubt], *, broke_limit: bool = False) -> Answer:
    """Return the worst verdict of the links (deviated, then unknown, then held), or unknown if a doubt could explain it.

    `broke_limit` says that the limits decide the verdict, and that one of them was broken.
    """
    statuses = {result.status for result in links}
    answer: Answer = "deviated" if broke_limit or "fired" in statuses else "unknown" if "unknown" in statuses else "held"
    return "unknown" if any(answer in doubt.explains for doubt in doubts) else answer
