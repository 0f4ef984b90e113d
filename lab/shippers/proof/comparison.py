"""Reads the folder of `lab shipper fix`, and puts the original deployment beside the patched one.

The folder has fix.json and a subfolder for each test. The *deciding* test is the one from which
the patch was chosen. A later *busy* test may check that patch on a node with many writing pods.
The patch is a unified diff, whose lines `diff_lines` classifies for display.
"""

import re
from dataclasses import dataclass
from pathlib import Path
from typing import Literal, NamedTuple

from pydantic import ValidationError

from lab.core.errors import Command, Refused
from lab.core.stored import open_stored
from lab.shippers.fixes.results import PATCH_FILE, RESULT_FILE, FixResult
from lab.shippers.proof.judge import OUTCOMES_WITH_PATCH, with_busy_node
from lab.shippers.results import ShipperTest
from lab.shippers.scorecard.history import read_shipper_test
from lab.shippers.scorecard.judge import judge_shipper_test
from lab.shippers.scorecard.verdicts import ScenarioVerdict, ShipperVerdict

LineKind = Literal["file", "hunk", "added", "removed", "context"]
_KINDS_BY_FIRST_CHARACTER: dict[str, LineKind] = {
    "@": "hunk",
    "+": "added",
    "-": "removed",
    " ": "context",
    "": "context",
    "\\": "context",
}
_FIRST_KEY_OF_MAPPING = re.compile(r"(?<=secret: )\{[\w.-]+:(?= )")
"""This matches `{secretName:` in `secret: {secretName: root}`."""
_NEXT_STEP = "restore the file, or run " + Command("lab shipper fix") + " again"


class DiffLine(NamedTuple):
    """Holds a line of a unified diff, without its line end."""

    kind: LineKind
    text: str


@dataclass(frozen=True, slots=True)
class Comparison:
    """Holds the result of a fix with the verdicts of its deciding test.

    Args:
        test: the deciding test, or None if the result names none.
        sides: the verdict on the original deployment and, if it ran, on the patched one. They are
            named `original` and `patched`.
        busy_test: the busy test, if one ran. Its verdicts are already merged into `sides`.
    """

    folder: Path
    result: FixResult
    test: ShipperTest | None = None
    sides: tuple[ShipperVerdict, ...] = ()
    busy_test: ShipperTest | None = None

    @property
    def original(self) -> ShipperVerdict:
        return self.sides[0]

    @property
    def patched(self) -> ShipperVerdict | None:
        return self.sides[1] if len(self.sides) > 1 else None

    @property
    def has_patch(self) -> bool:
        """Return whether a patch is offered. It never is if it has made a scenario worse."""
        result = self.result
        return bool(result.diff) and result.outcome in OUTCOMES_WITH_PATCH and not result.worse

    @property
    def changed_lines(self) -> list[DiffLine]:
        return [line for line in diff_lines(self.result.diff) if line.kind in ("added", "removed")]

    @property
    def diff_hides_settings(self) -> bool:
        """Return whether the changed settings are hard to find among the diff's lines."""
        settings = self.result.settings
        has_new_file = "\nnew file mode " in self.result.diff
        # Changing a setting in place takes one removed and one added line.
        has_other_lines = len(self.changed_lines) > 2 * len(settings)
        return bool(settings) and (has_new_file or has_other_lines)

    @property
    def remaining_verdicts(self) -> list[ScenarioVerdict]:
        """Return the verdicts on the patched deployment, or on the original without a patch."""
        if self.has_patch and self.patched:
            return self.patched.scenarios
        return self.original.scenarios if self.sides else []


def read_result(folder: Path) -> FixResult:
    """Return the content of fix.json. A missing, damaged or too new file raises `Refused`."""
    path = folder / RESULT_FILE
    action = f"read {path}"
    try:
        with open_stored(path) as file:
            result = FixResult.model_validate_json(file.read())
    except ValidationError as error:
        first_error = error.errors()[0]
        if first_error["loc"] == ("schema_version",):
            cause = "this lab does not know its format"
            raise Refused(action, cause, "install a newer lab") from error
        field = ".".join(map(str, first_error["loc"])) or "its text"
        raise Refused(action, f"{field}: {first_error['msg']}", _NEXT_STEP) from error
    except (OSError, ValueError) as error:
        raise Refused(action, getattr(error, "strerror", None) or str(error), _NEXT_STEP) from error

    # Some stored diffs hide the key of a mapping, which is no secret, and so do not apply.
    patch = _read_patch(folder)
    if patch is not None and _restores_only_keys(result.diff, patch):
        return result.model_copy(update={"diff": patch})
    return result


def has_patch_without_secrets(folder: Path) -> bool:
    """Return whether a fix has a patch file, and its diff for reports hides nothing of that."""
    patch = _read_patch(folder)
    return patch is not None and _hunks(patch) == _hunks(read_result(folder).diff)


def _read_patch(folder: Path) -> str | None:
    try:
        return (folder / PATCH_FILE).read_bytes().decode()
    except (OSError, ValueError):
        return None


def _hunks(diff: str) -> list[DiffLine]:
    """Return the lines without the files' headers, in which only the patch file quotes names."""
    return [line for line in diff_lines(diff) if line.kind != "file"]


def _restores_only_keys(shown_diff: str, patch: str) -> bool:
    shown_lines = shown_diff.split("\n")
    exact_lines = patch.split("\n")
    return len(shown_lines) == len(exact_lines) and all(
        shown in (exact, _FIRST_KEY_OF_MAPPING.sub("***", exact, count=1))
        for shown, exact in zip(shown_lines, exact_lines, strict=True)
    )


def read_comparison(folder: Path) -> Comparison:
    """Read fix.json, and judge the deciding test.

    Raises:
        Refused: one of them is missing or damaged, or they do not belong together.
    """
    result = read_result(folder)
    if not result.test:
        return Comparison(folder, result)

    test, sides = _read_sides(folder, result, subfolder=result.test)
    if not result.busy_test:
        return Comparison(folder, result, test, sides)

    busy_test, busy_sides = _read_sides(folder, result, subfolder=result.busy_test)
    merged_sides = tuple(map(with_busy_node, sides, busy_sides))
    return Comparison(folder, result, test, merged_sides, busy_test)


def _read_sides(
    folder: Path, result: FixResult, subfolder: str
) -> tuple[ShipperTest, tuple[ShipperVerdict, ...]]:
    test = read_shipper_test(folder / subfolder)
    verdicts = {shipper.name: shipper for shipper in judge_shipper_test(test).shippers}

    names_by_side = {"original": result.original}
    if result.patched:
        names_by_side["patched"] = result.patched

    sides = []
    for side, name in names_by_side.items():
        if name not in verdicts:
            cause = f"its test {subfolder} has no shipper {name}"
            raise Refused(f"read {folder / RESULT_FILE}", cause, _NEXT_STEP)
        sides.append(verdicts[name].model_copy(update={"name": side}))
    return test, tuple(sides)


def diff_lines(diff: str) -> list[DiffLine]:
    """Split a unified diff into lines, and say of each what it is."""
    texts = [line.removesuffix("\r") for line in diff.removesuffix("\n").split("\n")]
    kinds = [_KINDS_BY_FIRST_CHARACTER.get(text[:1], "file") for text in texts]

    # A removed line can begin with "--- " too. In a file's header, "+++ " and a hunk follow it.
    for index in range(len(texts)):
        starts = [text[:4] for text in texts[index : index + 3]]
        if starts == ["--- ", "+++ ", "@@ -"]:
            kinds[index] = kinds[index + 1] = "file"
    return list(map(DiffLine, kinds, texts))
