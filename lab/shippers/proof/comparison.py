"""Reads the folder of `lab shipper fix`, and puts the original deployment beside the patched one."""

from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Literal

from pydantic import ValidationError

from lab.core.errors import Refused
from lab.core.stored import open_stored
from lab.shippers.fixes.results import RESULT_FILE, FixResult
from lab.shippers.proof.pairs import with_busy_node
from lab.shippers.results import ShipperTest
from lab.shippers.scorecard.history import read_shipper_test
from lab.shippers.scorecard.judge import ShipperVerdict, judge_shipper_test

_NEXT_STEP = "restore the file, or run lab shipper fix again"
LineKind = Literal["file", "hunk", "added", "removed", "context"]
_KINDS: dict[str, LineKind] = {"@": "hunk", "+": "added", "-": "removed", " ": "context", "": "context", "\\": "context"}


@dataclass(frozen=True, slots=True)
class Comparison:
    """Holds the result of a fix with the verdicts of its deciding test.

    Args:
        folder: has fix.json.
        result: the content of that file.
        test: the deciding test, or None if the result names none.
        sides: the verdict on the original deployment and, if it ran, on the patched one. They are named `original` and `patched`.
        busy_test: the test on a busy node, if it is another one. The verdicts include it.
    """

    folder: Path
    result: FixResult
    test: ShipperTest | None = None
    sides: tuple[ShipperVerdict, ...] = ()
    busy_test: ShipperTest | None = None

    @property
    def has_patch(self) -> bool:
        """Return whether a patch is offered."""
        return bool(self.result.diff) and self.result.outcome in ("fixed", "partly fixed") and not self.result.worse

    @property
    def changed_lines(self) -> list[tuple[LineKind, str]]:
        """Return the added and the removed lines of the patch."""
        return [(kind, line) for kind, line in diff_lines(self.result.diff) if kind in ("added", "removed")]

    @property
    def hidden_settings(self) -> tuple[str, ...]:
        """Return the changed settings if the diff does not show them well, because it has a new file or mostly copies other lines."""
        is_copy = "\nnew file mode " in self.result.diff or len(self.changed_lines) > 2 * len(self.result.settings)
        return self.result.settings if is_copy else ()

    @property
    def kept(self) -> ShipperVerdict | None:
        """Return the verdict on the deployment that the user is left with."""
        return self.sides[-1 if self.has_patch else 0] if self.sides else None


def read_result(folder: Path) -> FixResult:
    """Return the content of fix.json.

    Raises:
        Refused: the file is missing or damaged, or is from a newer version of the lab.
    """
    path = folder / RESULT_FILE
    try:
        with open_stored(path) as file:
            return FixResult.model_validate_json(file.read())
    except ValidationError as error:
        first = error.errors()[0]
        if first["loc"] == ("schema_version",):
            raise Refused(f"read {path}", "this lab does not know its format", "install a newer lab") from error
        raise Refused(f"read {path}", f"{'.'.join(map(str, first['loc'])) or 'its text'}: {first['msg']}", _NEXT_STEP) from error
    except (OSError, ValueError) as error:
        raise Refused(f"read {path}", getattr(error, "strerror", None) or str(error), _NEXT_STEP) from error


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
    return Comparison(folder, result, test, tuple(map(with_busy_node, sides, busy_sides)), busy_test)


def _read_sides(folder: Path, result: FixResult, subfolder: str) -> tuple[ShipperTest, tuple[ShipperVerdict, ...]]:
    test = read_shipper_test(folder / subfolder)
    verdicts = {shipper.name: shipper for shipper in judge_shipper_test(test).shippers}
    names = {"original": result.original, **({"patched": result.patched} if result.patched else {})}
    if missing := [name for name in names.values() if name not in verdicts]:
        raise Refused(f"read {folder / RESULT_FILE}", f"its test {subfolder} has no shipper {missing[0]}", _NEXT_STEP)
    return test, tuple(verdicts[name].model_copy(update={"name": side}) for side, name in names.items())


def diff_lines(diff: str) -> Iterator[tuple[LineKind, str]]:
    """Yield each line without its line end. A removed line can begin like a file's header, so a header must precede a hunk."""
    lines = [line.removesuffix("\r") for line in diff.removesuffix("\n").split("\n")]
    starts = [line[:4] for line in lines]
    headers = {place + step for place in range(len(lines)) if starts[place : place + 3] == ["--- ", "+++ ", "@@ -"] for step in (0, 1)}
    for place, line in enumerate(lines):
        yield "file" if place in headers else _KINDS.get(line[:1], "file"), line
