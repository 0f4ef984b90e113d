"""Lays out the plan of `lab shipper fix`. A dry run also has the unproven diff, and fits into one screen unless it is verbose."""

from collections.abc import Sequence
from dataclasses import dataclass

from lab.core import screen
from lab.core.formatting import join_with_and, pluralize
from lab.live.console import LabConsole
from lab.logs.formats.table import FORMATS
from lab.logs.image_versions import parse_version
from lab.logs.plan import Row
from lab.shippers.fixes.config import ShipperConfig
from lab.shippers.fixes.edits import Fix, untested_of
from lab.shippers.fixes.patches.patch import Patch
from lab.shippers.fixes.versions import describe_version
from lab.shippers.planning.plan import PlannedTest, next_command
from lab.shippers.planning.screen import wrapped_rows
from lab.shippers.proof.request import FixRequest
from lab.shippers.proof.terminal import diff_text
from lab.shippers.scorecard.terminal import StyledLine

PLAN_LINES_MIN, DIFF_LINES_MIN, NOTE_LINES_MAX = 7, 5, 8
"""These limits are chosen so that the changed lines of a usual patch fit on the screen."""
_UNPROVEN = "This patch is unproven. The tests keep only the fixes that prevent a loss and do no harm."
_TO_TRY, _NOT_ALLOWED, _TOO_OLD, _BY_HAND, _NO_SETTING = "To try", "Not allowed", "Too old", "By hand", "No setting"


@dataclass(frozen=True, slots=True)
class PlanScreen:
    """Holds what the plan of a fix shows.

    Args:
        request: the arguments.
        test: the scenarios, with the original as their only deployment.
        fixes: all fixes for these scenarios, also those that are not tried.
        further: the rows that follow those of the test.
        config: the shipper as the user deploys it.
    """

    request: FixRequest
    test: PlannedTest
    fixes: Sequence[Fix]
    further: Sequence[Row]
    config: ShipperConfig

    def print_plan(self, console: LabConsole, height: int = screen.LINES) -> None:
        """Print the test and the fixes in at most `height` lines."""
        fixes = self._fix_lines(console)
        console.line(*self.test.lines(console, max(PLAN_LINES_MIN, height - len(fixes)), self.further), *fixes)

    def print_dry_run(self, console: LabConsole, patch: Patch | None, version_note: str) -> None:
        """Print the diff with all fixes that the tests would try, what it needs, the plan, and the command that proves it."""
        if patch is None:
            console.line(*(answer := [*screen.wrap(self._why_no_patch(), columns=console.columns), ""]))
            self.print_plan(console, screen.LINES - len(answer))
            return
        (original,) = self.test.deployments
        notes = ["", *self._note_lines(console, [_UNPROVEN, version_note, *patch.notes]), ""]
        ending = next_command(self.test, console.columns)
        room = screen.LINES - 1 - len(notes) - len(ending)
        diff = list(diff_text(patch.shown_diff(original.secrets)))
        if not console.verbose:
            count = max(DIFF_LINES_MIN, room - PLAN_LINES_MIN - len(self._fix_lines(console)))
            if patch.is_kustomization:  # Its diff is mostly a copy of the config.
                settings = [screen.shorten(f"  {original.redact(line)}", console.columns) for line in patch.settings[: count - 1]]
                ending_line = f"… --verbose prints the whole diff, which changes {pluralize(len(patch.settings), 'setting')}"
                diff = [*([(line, "green")] for line in settings), [(ending_line, "dim")]]
            else:
                diff = _fitted_diff(diff, count, console.columns)
        for line in ([("Unproven patch, with all fixes to try:", "bold")], *diff):
            console.styled_line(line)
        console.line(*notes)
        self.print_plan(console, room - len(diff))
        console.line(*ending)

    def _note_lines(self, console: LabConsole, sentences: list[str]) -> list[str]:
        if untested := untested_of(self._labelled(_TO_TRY)):
            sentences = [*sentences, "Untested edits, which are not in the patch:", *(f"  {edit}" for edit in untested)]
        lines = screen.wrap(self.test.deployments[0].redact("\n".join(filter(None, sentences))), columns=console.columns)
        return lines if console.verbose else screen.first_lines(lines, NOTE_LINES_MAX)

    def _why_no_patch(self) -> str:
        """Return the answer if no fix can be tried, with a sentence for each reason."""
        old, manual, refused, unfixable = map(self._labelled, (_TOO_OLD, _BY_HAND, _NOT_ALLOWED, _NO_SETTING))
        reasons = []
        if old:
            title, needed = FORMATS[self.config.program].title, sorted({fix.version_min for fix in old}, key=parse_version)
            versions = f"{needed[0]} or later" + (f" for some of these fixes, and {needed[-1]} for all of them" if needed[1:] else "")
            reasons.append(f"Your image has {title} {describe_version(self.config)}, which is too old. You need {versions}.")
        if refused:
            choices = dict.fromkeys(choice for fix in refused for choice in fix.choices)
            reasons.append(f"To try {join_with_and([fix.name for fix in refused])}, add --allow {','.join(choices)}.")
        if manual:
            reasons.append(f"You must make the change for {join_with_and([fix.name for fix in manual])} by hand.")
        if not reasons:
            reasons.append("The config has all settings that the lab knows for these scenarios.")
            reasons += [f"No setting prevents {join_with_and([fix.name for fix in unfixable])}."] if unfixable else []
        return " ".join(["There is no patch to try.", *reasons])

    def _fix_lines(self, console: LabConsole) -> list[str]:
        """Return the fixes, grouped by whether they are tried. Only a change by hand has its note, unless the console is verbose."""
        rows = []
        for label in (_TO_TRY, _NOT_ALLOWED, _TOO_OLD, _BY_HAND, _NO_SETTING):
            named = [(_name(fix, label), fix) for fix in self._labelled(label)]
            if console.verbose:
                texts = [f"{name}: {fix.cause} {fix.note}".rstrip() for name, fix in named]
            else:
                texts = [f"{name}: {fix.note}" for name, fix in named] if label == _BY_HAND else [", ".join(name for name, _ in named)]
            rows += [Row(label, self.test.deployments[0].redact(text)) for text in texts if text]
        return wrapped_rows(rows, console.columns)

    def _labelled(self, label: str) -> list[Fix]:
        return [fix for fix in self.fixes if self._label(fix) == label]

    def _label(self, fix: Fix) -> str:
        if fix.edits:
            return _TO_TRY if self.request.allows(fix) else _NOT_ALLOWED
        return _BY_HAND if fix.is_manual else _TOO_OLD if fix.version_min else _NO_SETTING


def _name(fix: Fix, label: str) -> str:
    return fix.name + {_NOT_ALLOWED: f" (--allow {','.join(fix.choices)})", _TOO_OLD: f" (needs {fix.version_min})"}.get(label, "")


def _fitted_diff(diff: list[StyledLine], count: int, columns: int) -> list[StyledLine]:
    """Return at most `count` lines. A longer diff loses its context first, and then its end."""
    if len(diff) > count:
        changed = [line for line in diff if line[0][0].startswith(("+", "-")) and not line[0][0].startswith("--- ")]
        shown = changed[: count - 1]
        left_out = pluralize(len(changed) - len(shown), "more changed line") if shown != changed else "the context"
        diff = [*shown, [(f"… --verbose prints the whole diff, with {left_out}", "dim")]]
    return [[(screen.shorten(text.expandtabs(), columns), style) for text, style in line] for line in diff]
