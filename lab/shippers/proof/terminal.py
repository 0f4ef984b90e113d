"""Lays out the result of `lab shipper fix` for a terminal."""

from collections.abc import Iterator, Sequence

from lab.shippers.proof import wording
from lab.shippers.proof.comparison import Comparison
from lab.shippers.proof.diff import diff_lines
from lab.shippers.scorecard.judge import ShipperVerdict
from lab.shippers.scorecard.terminal import STYLES, StyledLine, cost_lines
from lab.shippers.scorecard.wording import short_result

_DIFF_STYLES = {"file": "bold", "hunk": "cyan", "added": "green", "removed": "red", "context": ""}


def fix_lines(comparison: Comparison) -> Iterator[StyledLine]:
    """Yield the diff and the details first, so that the scorecards and the outcome stay on the screen."""
    if comparison.has_patch:
        yield from ([], [("The patch", "bold")])
        yield from ([(line, _DIFF_STYLES[kind])] for kind, line in diff_lines(comparison.result.diff))
    for heading, entries in wording.sections(comparison).items():
        yield from ([], [(heading, "bold")])
        for entry in entries:
            yield [(f"  {entry.title}", "bold")]
            yield from ([(f"    {sentence}", "")] for sentence in entry.sentences)
    for side in (side for side in comparison.sides if side.cost):
        yield []
        yield from cost_lines(side, f"Cost of the {side.name} deployment on one node")
    if comparison.sides:
        yield []
        yield from _scorecard_lines(comparison.sides)
    yield []
    outcome = comparison.result.outcome
    yield [(f"{wording.OUTCOME_TITLES[outcome]}: ", STYLES[wording.TONES[outcome]]), (wording.summarize(comparison), "")]
    if comparison.has_patch:
        yield from ([(sentence, "")] for sentence in wording.patch_sentences(comparison))
    if command := wording.apply_command(comparison):
        yield [(f"  {command}", "cyan")]


def _scorecard_lines(sides: Sequence[ShipperVerdict]) -> Iterator[StyledLine]:
    rows = [[("Scorecard", "bold"), *((side.name, "bold") for side in sides)]]
    rows += [
        [(f"  {verdicts[0].scenario}", ""), *((short_result(verdict), STYLES[verdict.outcome]) for verdict in verdicts)]
        for verdicts in zip(*(side.scenarios for side in sides), strict=True)
    ]
    widths = [max(len(text) for text, _ in column) + 2 for column in zip(*rows, strict=True)]
    for row in rows:
        yield [(text.ljust(width), style) for (text, style), width in zip(row, [*widths[:-1], 0], strict=True)]
