"""Reads the folder of `lab shipper fix`, and puts the original deployment beside the patched one.

The folder has fix.json and a subfolder for each test. The *deciding* test is the one from which
the patch was chosen. A later *busy* test may check that patch on a node with many writing pods.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Literal

from pydantic import ValidationError

from lab.core.errors import Refused
from lab.core.stored import open_stored
from lab.shippers.fixes.results import RESULT_FILE, FixResult
from lab.shippers.proof.pairs import OUTCOMES_WITH_PATCH, with_busy_node
from lab.shippers.results import ShipperTest
from lab.shippers.scorecard.history import read_shipper_test
from lab.shippers.scorecard.judge import ShipperVerdict, judge_shipper_test

LineKind = Literal["file", "hunk", "added", "removed", "context"]
_KINDS_BY_FIRST_CHARACTER: dict[str, LineKind] = {
    "@": "hunk",
    "+": "added",
    "-": "removed",
    " ": "context",
    "": "context",
    "\\": "context",
}
_NEXT_STEP = "restore the file, or run lab shipper fix again"


@dataclass(frozen=True, slots=True)
class Comparison:
    """Holds the result of a fix with the verdicts of its deciding test.

    Args:
        folder: has fix.json.
        result: the content of that file.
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
    def has_patch(self) -> bool:
        result = self.result
        return bool(result.diff) and result.outcome in OUTCOMES_WITH_PATCH and not result.worse

    @property
    def changed_lines(self) -> list[tuple[LineKind, str]]:
        lines = diff_lines(self.result.diff)
        return [(kind, line) for kind, line in lines if kind in ("added", "removed")]

    @property
    def hidden_settings(self) -> tuple[str, ...]:
        """Return the changed settings if new files or copied lines bury them in the diff, or ()."""
        has_new_file = "\nnew file mode " in self.result.diff
        is_mostly_copied = len(self.changed_lines) > 2 * len(self.result.settings)
        return self.result.settings if has_new_file or is_mostly_copied else ()

    @property
    def kept(self) -> ShipperVerdict | None:
        """Return the verdict on the deployment that the user is left with."""
        if not self.sides:
            return None
        return self.sides[-1] if self.has_patch else self.sides[0]


def read_result(folder: Path) -> FixResult:
    """Return the content of fix.json.

    Raises:
        Refused: the file is missing or damaged, or is from a newer version of the lab.
    """
    path = folder / RESULT_FILE
    action = f"read {path}"
    try:
        with open_stored(path) as file:
            return FixResult.model_validate_json(file.read())
    except ValidationError as error:
        first_error = error.errors()[0]
        if first_error["loc"] == ("schema_version",):
            cause = "this lab does not know its format"
            raise Refused(action, cause, "install a newer lab") from error
        field = ".".join(map(str, first_error["loc"])) or "its text"
        raise Refused(action, f"{field}: {first_error['msg']}", _NEXT_STEP) from error
    except (OSError, ValueError) as error:
        raise Refused(action, getattr(error, "strerror", None) or str(error), _NEXT_STEP) from error


def read_comparison(folder: Path) -> Comparison:
    """Read fix.json, and judge the deciding test.

    Raises:
        Refused: one of them is missing or damaged, or they do not belong together.
    """
    result = read_result(folder)
    if not result.test:
        return Comparison(folder, result)

    test, sides = _read_sides(folder, result, result.test)
    if not result.busy_test:
        return Comparison(folder, result, test, sides)

    busy_test, busy_sides = _read_sides(folder, result, result.busy_test)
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


def diff_lines(diff: str) -> Iterator[tuple[LineKind, str]]:
    """Yield the kind and the text of each line of a unified diff, without its line end."""
    lines = [line.removesuffix("\r") for line in diff.removesuffix("\n").split("\n")]
    starts = [line[:4] for line in lines]

    # A removed line can begin like a file's header, so only a pair before a hunk counts as one.
    header_places = set()
    for place in range(len(lines)):
        if starts[place : place + 3] == ["--- ", "+++ ", "@@ -"]:
            header_places |= {place, place + 1}

    for place, line in enumerate(lines):
        kind = "file" if place in header_places else _KINDS_BY_FIRST_CHARACTER.get(line[:1], "file")
        yield kind, line
