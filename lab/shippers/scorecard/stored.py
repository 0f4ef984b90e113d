"""Judges a stored shipper test, writes its files, and prints its scorecard."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from shlex import quote
from typing import Any, ClassVar, Self

from lab.backends.stored_result import Files, Listing, StoredResult
from lab.core.stored import open_stored
from lab.history.history import HISTORY_FILE, parse_event
from lab.live.console import LabConsole
from lab.report.exports.stored import ExportedFiles
from lab.report.serve.growing_run import LiveRenderer
from lab.shippers.results import PLAN_EVENT, ShipperTest
from lab.shippers.scorecard import diff
from lab.shippers.scorecard.exports import export_csv, export_junit
from lab.shippers.scorecard.history import read_shipper_test
from lab.shippers.scorecard.judge import Scorecard, judge_shipper_test
from lab.shippers.scorecard.markdown import render_markdown
from lab.shippers.scorecard.page import render_live_scorecard, render_scorecard_page
from lab.shippers.scorecard.terminal import scorecard_lines
from lab.shippers.scorecard.wording import SHORTEST_FILE, fix_commands


@dataclass(frozen=True)
class JudgedShipperTest(StoredResult):
    """Holds a stored shipper test together with its verdict. It unpacks as `folder, test, scorecard`."""

    test: ShipperTest
    scorecard: Scorecard
    title = "shipper test"
    render_live: ClassVar[LiveRenderer] = render_live_scorecard

    def __iter__(self) -> Iterator[Any]:
        return iter((self.folder, self.test, self.scorecard))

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
            outcome = Scorecard.model_validate_json((folder / "verdict.json").read_text(encoding="utf-8")).outcome
        except (OSError, ValueError):
            return Listing(cls.title)
        style = {"passed": "quiet", "failed": "fired"}.get(outcome, "unknown")
        return Listing(cls.title, "passed with accepted losses" if outcome == "accepted" else outcome, style)

    @property
    def exit_code(self) -> int:
        return self.scorecard.exit_code

    def summary(self) -> str:
        return "\n".join("".join(text for text, _ in pieces) for pieces in scorecard_lines(self.scorecard)).strip()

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
        return {"junit": partial(export_junit, self.test, self.scorecard), "csv": partial(export_csv, self.test, self.scorecard)}

    def compare(self, second: Self) -> tuple[Iterable[str], str]:
        sides = [diff.ComparedTest(letter, one.name, one.test.plan, one.scorecard) for letter, one in (("A", self), ("B", second))]
        return diff.format_text(*sides), diff.render_page(*sides)

    def print_result(self, console: LabConsole) -> None:
        for pieces in scorecard_lines(self.scorecard):
            console.styled_line(pieces)
        for name, command in fix_commands(self.test.plan, self.scorecard, self.folder).items():
            console.line(f"to make and prove a patch for {name}: {command}")
        found = self.scorecard.exploration
        losses = [one for shipper in self.scorecard.shippers for one in shipper.scenarios if one.outcome == "failed" and one.is_loss]
        if found and found.shortest:
            console.line(f"to repeat this loss, replace --explore by: --scenario {quote(str(self.folder / SHORTEST_FILE))}")
        elif failed := [one.copy_of or one.scenario for one in losses]:
            console.line(f"to accept a known loss, add for example: --accept {quote(failed[0])}")

    def print_paths(self, console: LabConsole) -> None:
        console.line(f"report: {self.report}", f"for CI: junit.xml, summary.md and verdict.json in {self.folder}")


judge_folder = JudgedShipperTest.read
