"""Lays out the plan of `lab shipper fix`. A dry run also has the unproven diff, and fits into one screen unless it is verbose."""

from collections.abc import Sequence
from dataclasses import dataclass

from lab.core import screen
from lab.core.formatting import pluralize
from lab.live.console import LabConsole
from lab.logs.plan import Row
from lab.shippers.fixes.edits import Fix, untested_of
from lab.shippers.fixes.patches.patch import Patch
from lab.shippers.planning.plan import PlannedTest, next_command
from lab.shippers.planning.screen import wrapped_rows
from lab.shippers.proof.request import FixRequest
from lab.shippers.proof.terminal import diff_text
from lab.shippers.scorecard.terminal import StyledLine

PLAN_LINES_MIN, DIFF_LINES_MIN, NOTE_LINES_MAX = 7, 5, 8
"""These limits are chosen so that the changed lines of a usual patch fit on the screen."""
_UNPROVEN = "This patch is unproven. The tests keep only the fixes that prevent a loss and do no harm."
_NO_PATCH = "There is no patch to try: the lab knows no allowed setting that this config lacks for these scenarios."


@dataclass(frozen=True, slots=True)
class PlanScreen:
    """Holds what the plan of a fix shows.

    Args:
        request: the arguments.
        test: the scenarios, with the original as their only deployment.
        fixes: all fixes for these scenarios, also those that are not tried.
        further: the rows that follow those of the test.
    """

    request: FixRequest
    test: PlannedTest
    fixes: Sequence[Fix]
    further: Sequence[Row]

    def print_plan(self, console: LabConsole, height: int = screen.LINES) -> None:
        """Print the test and the fixes in at most `height` lines."""
        fixes = self._fix_lines(console)
        console.line(*self.test.lines(console, max(PLAN_LINES_MIN, height - len(fixes)), self.further), *fixes)

    def print_dry_run(self, console: LabConsole, patch: Patch | None, version_note: str) -> None:
        """Print the diff with all fixes that the tests would try, what it needs, the plan, and the command that proves it."""
        if patch is None:
            console.line(*(answer := [*screen.wrap(_NO_PATCH, columns=console.columns), ""]))
            self.print_plan(console, screen.LINES - len(answer))
            return
        (original,) = self.test.deployments
        notes = ["", *self._note_lines(console, [_UNPROVEN, version_note, *patch.notes]), ""]
        ending = next_command(self.test, console.columns)
        room = screen.LINES - 1 - len(notes) - len(ending)
        diff = list(diff_text(patch.shown_diff(original.secrets)))
        if not console.verbose:
            diff = _fitted_diff(diff, max(DIFF_LINES_MIN, room - PLAN_LINES_MIN - len(self._fix_lines(console))), console.columns)
        for line in ([("Unproven patch, with all fixes to try:", "bold")], *diff):
            console.styled_line(line)
        console.line(*notes)
        self.print_plan(console, room - len(diff))
        console.line(*ending)

    def _note_lines(self, console: LabConsole, sentences: list[str]) -> list[str]:
        if untested := untested_of([fix for fix in self.fixes if self._label(fix) == "To try"]):
            sentences = [*sentences, "Untested edits, which are not in the patch:", *(f"  {edit}" for edit in untested)]
        lines = screen.wrap(self.test.deployments[0].redact("\n".join(filter(None, sentences))), columns=console.columns)
        return lines if console.verbose else screen.first_lines(lines, NOTE_LINES_MAX)

    def _fix_lines(self, console: LabConsole) -> list[str]:
        """Return the names of the fixes, grouped by whether they are tried. A verbose console also gets their causes."""
        rows = []
        for label in ("To try", "Not allowed", "No setting"):
            causes = {
                fix.name + (f" (--allow {','.join(fix.choices)})" if label == "Not allowed" else ""): fix.cause
                for fix in self.fixes
                if self._label(fix) == label
            }
            texts = [f"{name}: {cause}" for name, cause in causes.items()] if console.verbose else [", ".join(causes)]
            rows += [Row(label, self.test.deployments[0].redact(text)) for text in texts if text]
        return wrapped_rows(rows, console.columns)

    def _label(self, fix: Fix) -> str:
        return "No setting" if not fix.edits else "To try" if self.request.allows(fix) else "Not allowed"


def _fitted_diff(diff: list[StyledLine], count: int, columns: int) -> list[StyledLine]:
    """Return at most `count` lines. A longer diff loses its context first, and then its end."""
    if len(diff) > count:
        changed = [line for line in diff if line[0][0].startswith(("+", "-")) and not line[0][0].startswith("--- ")]
        shown = changed[: count - 1]
        left_out = pluralize(len(changed) - len(shown), "more changed line") if shown != changed else "the context"
        diff = [*shown, [(f"… --verbose prints the whole diff, with {left_out}", "dim")]]
    return [[(screen.shorten(text.expandtabs(), columns), style) for text, style in line] for line in diff]
