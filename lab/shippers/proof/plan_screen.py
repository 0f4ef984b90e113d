"""Lays out the plan of `lab shipper fix`.

The plan lists each *fix*, which is a set of config edits, and whether it will be tried. A dry run
also shows the diff before any test has proven it, and fits on one screen unless it is verbose.
From top to bottom, that screen has the diff, its notes, the test, the fixes and the next command.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum

from lab.core import screen
from lab.core.formatting import join_with_and, pluralize
from lab.deployments.formats.table import FORMATS
from lab.deployments.image_versions import parse_version
from lab.deployments.plan import PlanRow
from lab.live.console import LabConsole
from lab.shippers.fixes.config import ShipperConfig
from lab.shippers.fixes.edits import Fix, untested_of
from lab.shippers.fixes.patches.patch import Patch
from lab.shippers.fixes.versions import describe_version
from lab.shippers.planning.description import next_command, plan_lines
from lab.shippers.planning.planned_test import PlannedTest
from lab.shippers.planning.screen import all_lines_of
from lab.shippers.proof.comparison import DiffLine, diff_lines
from lab.shippers.proof.request import FixRequest
from lab.shippers.proof.terminal import coloured_diff_line
from lab.shippers.scorecard.styles import StyledLine, styled_line

# These limits are chosen so that the changed lines of a usual patch fit on the screen.
PLAN_LINES_MIN = 7
DIFF_LINES_MIN = 5
NOTE_LINES_MAX = 8

_HINT_LINES = 1  # A shortened diff ends with a hint at --verbose.
_UNPROVEN = (
    "This patch is unproven. The tests keep only the fixes that prevent a loss and do no harm."
)


class _Group(StrEnum):
    """Says whether a fix is tried, or why not. The value is its label in the plan."""

    TO_TRY = "To try"
    NOT_ALLOWED = "Not allowed"  # The fix has a drawback that needs `--allow`.
    IMAGE_TOO_OLD = "Too old"  # The setting needs a later version of the shipper.
    BY_HAND = "By hand"  # The lab cannot make the edit.
    NO_SETTING = "No setting"  # The shipper has no setting against this cause.


@dataclass(frozen=True, slots=True)
class PlanScreen:
    """Holds what the plan of a fix shows.

    Args:
        test: the scenarios, with the original as their only deployment.
        fixes: all fixes for these scenarios, also those that are not tried.
        extra_rows: the rows after those of the test, such as those on the images.
    """

    request: FixRequest
    test: PlannedTest
    fixes: Sequence[Fix]
    extra_rows: Sequence[PlanRow]
    config: ShipperConfig

    def print_plan(self, console: LabConsole, height: int = screen.LINES) -> None:
        """Print the test and the fixes in at most `height` lines."""
        fix_lines = self._fix_lines(console)
        test_room = max(PLAN_LINES_MIN, height - len(fix_lines))
        console.line(*plan_lines(self.test, console, test_room, self.extra_rows), *fix_lines)

    def print_dry_run(self, console: LabConsole, patch: Patch | None, version_note: str) -> None:
        """Print the diff with all fixes to try, its notes, the plan, and the next command."""
        if patch is None:
            answer = [*screen.wrap(self._why_no_patch(), columns=console.columns), ""]
            console.line(*answer)
            self.print_plan(console, screen.LINES - len(answer))
            return

        heading = [styled_line("Unproven patch, with all fixes to try:", "bold")]
        notes = ["", *self._note_lines(console, [_UNPROVEN, version_note, *patch.notes]), ""]
        ending = next_command(self.test, console.columns)

        # The diff and the plan share the rest of the screen.
        room = screen.LINES - len(heading) - len(notes) - len(ending)
        diff_room = max(DIFF_LINES_MIN, room - PLAN_LINES_MIN - len(self._fix_lines(console)))
        diff = self._patch_lines(console, patch, diff_room)

        for line in heading + diff:
            console.styled_line(line)
        console.line(*notes)
        self.print_plan(console, room - len(diff))
        console.line(*ending)

    def _patch_lines(self, console: LabConsole, patch: Patch, room: int) -> list[StyledLine]:
        """Return the whole diff if the console is verbose, or else a summary in `room` lines."""
        diff = diff_lines(patch.shown_diff(self.test.deployments[0].secrets))
        if console.verbose:
            return [coloured_diff_line(line) for line in diff]
        if not patch.is_kustomization:
            return _fitted_diff(diff, room, console.columns)

        # A kustomization is mostly a copy of the config, so only its settings are listed.
        texts = [f"  {self._redact(setting)}" for setting in patch.settings[: room - _HINT_LINES]]
        lines = [styled_line(screen.shorten(text, console.columns), "green") for text in texts]
        total = pluralize(len(patch.settings), "setting")
        hint = f"… --verbose prints the whole diff, which changes {total}"
        return [*lines, styled_line(hint, "dim")]

    def _note_lines(self, console: LabConsole, sentences: list[str]) -> list[str]:
        notes = [sentence for sentence in sentences if sentence]
        untested = untested_of(self._fixes_in(_Group.TO_TRY))
        if untested:
            notes.append("Untested edits, which are not in the patch:")
            notes += [f"  {edit}" for edit in untested]

        lines = screen.wrap(self._redact("\n".join(notes)), columns=console.columns)
        return lines if console.verbose else screen.first_lines(lines, NOTE_LINES_MAX)

    def _why_no_patch(self) -> str:
        reasons = []
        if too_old := self._fixes_in(_Group.IMAGE_TOO_OLD):
            reasons.append(self._describe_old_image(too_old))
        if refused := self._fixes_in(_Group.NOT_ALLOWED):
            choices = dict.fromkeys(choice for fix in refused for choice in fix.choices)
            reasons.append(f"To try {_names(refused)}, add --allow {','.join(choices)}.")
        if manual := self._fixes_in(_Group.BY_HAND):
            reasons.append(f"You must make the change for {_names(manual)} by hand.")

        if not reasons:
            reasons.append("The config has all settings that the lab knows for these scenarios.")
            if unfixable := self._fixes_in(_Group.NO_SETTING):
                reasons.append(f"No setting prevents {_names(unfixable)}.")
        return " ".join(["There is no patch to try.", *reasons])

    def _describe_old_image(self, fixes: Sequence[Fix]) -> str:
        versions = sorted({fix.version_min for fix in fixes if fix.version_min}, key=parse_version)
        needed = f"{versions[0]} or later"
        if len(versions) > 1:
            needed += f" for some of these fixes, and {versions[-1]} for all of them"

        program = f"{FORMATS[self.config.program].title} {describe_version(self.config)}"
        return f"Your image has {program}, which is too old. You need {needed}."

    def _fix_lines(self, console: LabConsole) -> list[str]:
        rows = []
        for group in _Group:
            if fixes := self._fixes_in(group):
                texts = _describe_group(group, fixes, verbose=console.verbose)
                rows += [PlanRow(group, self._redact(text)) for text in texts]
        return all_lines_of(rows, console.columns)

    def _fixes_in(self, group: _Group) -> list[Fix]:
        return [fix for fix in self.fixes if self._group_of(fix) == group]

    def _group_of(self, fix: Fix) -> _Group:
        if fix.edits:
            return _Group.TO_TRY if self.request.allows(fix) else _Group.NOT_ALLOWED
        if fix.is_manual:
            return _Group.BY_HAND
        return _Group.IMAGE_TOO_OLD if fix.version_min else _Group.NO_SETTING

    def _redact(self, text: str) -> str:
        return self.test.deployments[0].redact(text)


def _names(fixes: Sequence[Fix]) -> str:
    return join_with_and([fix.name for fix in fixes])


def _describe_group(group: _Group, fixes: Sequence[Fix], *, verbose: bool) -> list[str]:
    if verbose:
        return [f"{_title(fix, group)}: {fix.cause} {fix.note}".rstrip() for fix in fixes]
    if group == _Group.BY_HAND:  # The note says what to do.
        return [f"{fix.name}: {fix.note}" for fix in fixes]
    return [", ".join(_title(fix, group) for fix in fixes)]


def _title(fix: Fix, group: _Group) -> str:
    """Return a fix's name with what it lacks, as in `keep-offsets (--allow root)`."""
    if group == _Group.NOT_ALLOWED:
        return f"{fix.name} (--allow {','.join(fix.choices)})"
    if group == _Group.IMAGE_TOO_OLD:
        return f"{fix.name} (needs {fix.version_min})"
    return fix.name


def _fitted_diff(diff: list[DiffLine], room: int, columns: int) -> list[StyledLine]:
    """Return at most `room` lines. A longer diff loses its context first, and then its end."""
    if len(diff) <= room:
        return [_shortened(line, columns) for line in diff]

    # Keep the added and removed lines. Of a file's header, the line with "+++" is enough.
    without_context = [line for line in diff if line.text.startswith(("+", "-"))]
    essential = [line for line in without_context if not line.text.startswith("--- ")]
    lines = [_shortened(line, columns) for line in essential[: room - _HINT_LINES]]

    hidden_count = len(essential) - len(lines)
    left_out = pluralize(hidden_count, "more changed line") if hidden_count else "the context"
    hint = screen.shorten(f"… --verbose prints the whole diff, with {left_out}", columns)
    return [*lines, styled_line(hint, "dim")]


def _shortened(line: DiffLine, columns: int) -> StyledLine:
    return coloured_diff_line(DiffLine(line.kind, screen.shorten(line.text.expandtabs(), columns)))
