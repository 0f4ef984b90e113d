"""Judges a stored shipper test, writes its files, and prints its scorecard.

Commands such as `lab judge` and `lab diff` reach a test through the interface `StoredResult`.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any, ClassVar, Self

from lab.backends.stored_result import Files, Listing, StoredResult
from lab.core import screen
from lab.core.stored import open_stored
from lab.history.history import HISTORY_FILE, parse_event
from lab.live.console import LabConsole
from lab.report.exports.stored import ExportedFiles
from lab.report.serve.growing_run import LiveRenderer
from lab.shippers.results import PLAN_EVENT, ShipperTest
from lab.shippers.scorecard import diff, overview
from lab.shippers.scorecard.exports import export_csv, export_junit
from lab.shippers.scorecard.history import read_shipper_test
from lab.shippers.scorecard.judge import judge_shipper_test
from lab.shippers.scorecard.markdown import render_markdown
from lab.shippers.scorecard.next_steps import SHORTEST_FILE, next_steps, option_hints
from lab.shippers.scorecard.page import render_live_scorecard, render_scorecard_page
from lab.shippers.scorecard.styles import BLANK_LINE, plain_text
from lab.shippers.scorecard.terminal import scorecard_lines
from lab.shippers.scorecard.verdicts import Scorecard

LINES_KEPT_FREE = 3
"""The screen has an empty line above the result, and `lab example` adds two commands below it."""
_CSS_CLASSES = {"passed": "quiet", "failed": "fired"}
"""The list of runs shows these as good and bad. Any other outcome gets the class `unknown`."""


@dataclass(frozen=True)
class JudgedShipperTest(StoredResult):
    """Holds a stored shipper test together with its verdict.

    `lab.api` returns it, and its users may unpack it as `folder, test, scorecard`. The folder is a
    field of the base class.
    """

    test: ShipperTest
    scorecard: Scorecard

    title: ClassVar[str] = "shipper test"
    render_live: ClassVar[LiveRenderer] = staticmethod(render_live_scorecard)

    def __iter__(self) -> Iterator[Any]:
        return iter((self.folder, self.test, self.scorecard))

    def __getitem__(self, index: int | slice) -> Any:
        return tuple(self)[index]

    @classmethod
    def is_in(cls, folder: Path) -> bool:
        try:
            with open_stored(folder / HISTORY_FILE) as file:
                return parse_event(file.readline()).kind == PLAN_EVENT
        except (OSError, ValueError, EOFError):
            return False

    @classmethod
    def read(cls, folder: Path) -> Self:
        test = read_shipper_test(folder)
        return cls(folder, test, judge_shipper_test(test))

    @classmethod
    def listing(cls, folder: Path) -> Listing:
        try:
            verdict_text = (folder / "verdict.json").read_text(encoding="utf-8")
            outcome = Scorecard.model_validate_json(verdict_text).outcome
        except (OSError, ValueError):
            return Listing(cls.title)  # The test has not been judged, or its verdict is damaged.

        label = "passed with accepted losses" if outcome == "accepted" else outcome
        return Listing(cls.title, label, _CSS_CLASSES.get(outcome, "unknown"))

    @property
    def exit_code(self) -> int:
        return self.scorecard.exit_code

    def summary(self) -> str:
        lines = map(plain_text, scorecard_lines(self.scorecard))
        return "\n".join(lines).strip()

    def page(self) -> str:
        return render_scorecard_page(self.test, self.scorecard, self.folder)

    def files(self) -> Files:
        card = self.scorecard
        yield "verdict.json", card.to_json()
        yield from export_junit(self.test, card).items()
        yield "summary.md", render_markdown(self.test.plan, card, self.folder)

        if card.exploration and card.exploration.shortest:
            yield SHORTEST_FILE, card.exploration.shortest

    def exporters(self) -> Mapping[str, Callable[[], ExportedFiles]]:
        return {
            "junit": partial(export_junit, self.test, self.scorecard),
            "csv": partial(export_csv, self.test, self.scorecard),
        }

    def compare(self, second: Self) -> tuple[Iterable[str], str]:
        """Return the comparison with another test, as lines of text and as an HTML page."""
        side_a = self._as_side("A")
        side_b = second._as_side("B")
        return diff.full_lines(side_a, side_b), diff.render_page(side_a, side_b)

    def compare_briefly(self, second: Self, room: int, columns: int) -> list[str]:
        return diff.brief_lines(self._as_side("A"), second._as_side("B"), room, columns)

    def print_result(self, console: LabConsole) -> None:
        """Print the scorecard, and leave room on the screen for `print_paths`, which follows."""
        if console.verbose:
            lines = list(scorecard_lines(self.scorecard))
        else:
            room = screen.LINES - LINES_KEPT_FREE - len(self._closing_lines(console))
            lines = [BLANK_LINE, *overview.overview_lines(self.scorecard, room, console.columns)]
        for line in lines:
            console.styled_line(line)

    def print_paths(self, console: LabConsole) -> None:
        console.line(*self._closing_lines(console))

    def _closing_lines(self, console: LabConsole) -> list[str]:
        """Return the end of the screen: where the files are, and which commands to try next."""
        columns = console.columns
        card = self.scorecard
        steps = next_steps(self.test.plan, card, self.folder, verbose=console.verbose)

        notes = [
            f"report: {self.report}",
            f"for CI: junit.xml, summary.md and verdict.json in {self.folder}",
            *option_hints(card, self.folder),
        ]
        note_lines = screen.wrap("\n".join(notes), columns=columns)
        return ["", *note_lines, *screen.next_steps(*steps, columns=columns)]

    def _as_side(self, letter: str) -> diff.ComparedTest:
        return diff.ComparedTest(letter, self.name, self.test.plan, self.scorecard)


judge_folder = JudgedShipperTest.read
