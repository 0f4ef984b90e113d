"""Lists the kinds of stored result. To add one, write a subclass of `StoredResult` and add it to `KINDS`."""

from pathlib import Path

from lab.backends.judging import JudgedRun
from lab.backends.stored_result import StoredResult
from lab.core.errors import Refused
from lab.shippers.proof.stored import JudgedFix
from lab.shippers.scorecard.stored import JudgedShipperTest

KINDS: list[type[StoredResult]] = [JudgedFix, JudgedShipperTest, JudgedRun]
"""The first kind that is in a folder opens it. The run comes last: it takes every folder, and explains what is wrong with it."""


def kind_of(folder: Path) -> type[StoredResult]:
    """Return the kind of the result in a folder."""
    return next(kind for kind in KINDS if kind.is_in(folder))


def open_result(folder: Path) -> StoredResult:
    """Read and judge the result in a folder without writing files.

    Raises:
        Refused: it is missing or damaged.
    """
    return kind_of(folder).read(folder)


def require_run(folder: Path) -> None:
    """Refuse every result but the run of an experiment, which alone has phases and links."""
    if (kind := kind_of(folder)) is not JudgedRun:
        raise Refused(f"read {folder} as the run of an experiment", f"it is a {kind.title}", kind.next_step(folder))


def open_pair(first: Path, second: Path) -> tuple[StoredResult, StoredResult]:
    """Open two results to compare them.

    Raises:
        Refused: one cannot be read, or their kinds differ.
    """
    if kind_of(first) is not kind_of(second):
        require_run(first)
        require_run(second)
    return open_result(first), open_result(second)
