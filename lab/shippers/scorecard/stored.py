"""Judges a stored shipper test, writes its files, and prints its scorecard."""

from collections.abc import Mapping
from pathlib import Path
from shlex import quote
from typing import NamedTuple

from lab.core.errors import Refused
from lab.core.files import write_atomically
from lab.live.console import LabConsole
from lab.shippers.results import ShipperTest
from lab.shippers.scorecard.exports import export_junit
from lab.shippers.scorecard.history import read_shipper_test
from lab.shippers.scorecard.judge import Scorecard, judge_shipper_test
from lab.shippers.scorecard.markdown import render_markdown
from lab.shippers.scorecard.page import render_scorecard_page
from lab.shippers.scorecard.terminal import scorecard_lines
from lab.shippers.scorecard.wording import SHORTEST_FILE, fix_commands


class JudgedShipperTest(NamedTuple):
    """Holds a stored shipper test together with its verdict."""

    folder: Path
    test: ShipperTest
    scorecard: Scorecard

    @property
    def report(self) -> Path:
        """Return the path of the report."""
        return self.folder / "report.html"

    def summary(self) -> str:
        """Return the scorecard as `lab judge` prints it."""
        return "\n".join("".join(text for text, _ in pieces) for pieces in scorecard_lines(self.scorecard)).strip()


def judge_folder(folder: Path) -> JudgedShipperTest:
    """Read and judge a shipper test without writing files.

    Raises:
        Refused: its history is missing or damaged.
    """
    test = read_shipper_test(folder)
    return JudgedShipperTest(folder, test, judge_shipper_test(test))


def write_files(judged: JudgedShipperTest) -> None:
    """Write verdict.json, junit.xml, summary.md and report.html. The report comes last, because it ends the live page.

    Raises:
        Refused: a file cannot be written.
    """
    folder, test, card = judged
    files: Mapping[str, str | bytes] = {
        "verdict.json": card.to_json(),
        **export_junit(test, card),
        "summary.md": render_markdown(test.plan, card, folder),
        **({SHORTEST_FILE: card.exploration.shortest} if card.exploration and card.exploration.shortest else {}),
        "report.html": render_scorecard_page(test, card, folder),
    }
    write_into(folder, files)


def write_into(folder: Path, files: Mapping[str, str | bytes]) -> None:
    """Write the files of a stored result in their order.

    Raises:
        Refused: a file cannot be written.
    """
    for name, content in files.items():
        try:
            write_atomically(folder / name, content)
        except OSError as error:
            next_step = f"free disk space, or copy the run to a folder that you can write to: cp -r {quote(str(folder))} /tmp"
            raise Refused(f"write {folder / name}", error.strerror or str(error), next_step) from error


def finish_shipper_test(folder: Path, console: LabConsole) -> int:
    """Judge a shipper test, write its files, print its scorecard, and return its exit code. A file that cannot be written is reported.

    Raises:
        Refused: its history is missing or damaged.
    """
    judged = judge_folder(folder)
    for pieces in scorecard_lines(judged.scorecard):
        console.styled_line(pieces)
    for name, command in fix_commands(judged.test.plan, judged.scorecard, folder).items():
        console.line(f"to make and prove a patch for {name}: {command}")
    found = judged.scorecard.exploration
    losses = [one for shipper in judged.scorecard.shippers for one in shipper.scenarios if one.outcome == "failed" and one.is_loss]
    if found and found.shortest:
        console.line(f"to repeat this loss, replace --explore by: --scenario {quote(str(folder / SHORTEST_FILE))}")
    elif failed := [one.copy_of or one.scenario for one in losses]:
        console.line(f"to accept a known loss, add for example: --accept {quote(failed[0])}")
    try:
        write_files(judged)
    except Refused as error:
        console.error(error)
    else:
        console.line(f"report: {judged.report}", f"for CI: junit.xml, summary.md and verdict.json in {folder}")
    return judged.scorecard.exit_code
