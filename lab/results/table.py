"""Lists the kinds of stored result, and opens a folder as the kind that it holds.

A result is the run of an experiment, the test of a log shipper, or a tested fix for a shipper.
Commands such as `lab judge` and `lab report` open all of them through this module, and never ask
for the kind. To add a kind, write a subclass of `StoredResult` and add it to `KINDS`.
"""

from contextlib import suppress
from pathlib import Path
from shlex import quote
from typing import TYPE_CHECKING

from lab.backends.judging import JudgedRun
from lab.backends.stored_result import StoredResult
from lab.core.errors import Command, Refused
from lab.core.stored import find_stored
from lab.shippers.proof.stored import JudgedFix
from lab.shippers.scorecard.stored import JudgedShipperTest

if TYPE_CHECKING:
    from lab.studies.stored import StoredStudy

KINDS: list[type[StoredResult]] = [JudgedFix, JudgedShipperTest, JudgedRun]
"""The first kind that recognizes a folder opens it. `JudgedRun` must come last, because it accepts
every folder, and explains what is wrong with one that holds no result."""


def kind_of(folder: Path) -> type[StoredResult]:
    """Return the class that can read the result in a folder."""
    return next(kind for kind in KINDS if kind.is_in(folder))


def open_result(folder: Path) -> StoredResult:
    """Read and judge the result in a folder, without writing any file.

    Raises:
        Refused: the result is missing or damaged.
    """
    _refuse_study(folder)
    return kind_of(folder).read(folder)


def find_study(folder: Path) -> "StoredStudy | None":
    """Return the sweep or other study in a folder that has no result of its own."""
    with suppress(OSError):
        if find_stored(folder / kind_of(folder).main_file):
            return None

    # Opening a single result is faster without this import.
    from lab.studies.stored import StoredStudy  # noqa: PLC0415

    return StoredStudy.find(folder)


def require_run(folder: Path) -> None:
    """Raise `Refused` unless the result is an experiment's run, and not a shipper test or fix."""
    _refuse_study(folder)
    if kind_of(folder) is not JudgedRun:
        raise _not_a_run(folder)


def open_pair(first: Path, second: Path) -> tuple[StoredResult, StoredResult]:
    """Open two results of the same kind, to compare them.

    Raises:
        Refused: one of them cannot be read, or their kinds differ.
    """
    if kind_of(first) is not kind_of(second):
        raise _not_a_run(second if kind_of(first) is JudgedRun else first)
    return open_result(first), open_result(second)


def _refuse_study(folder: Path) -> None:
    if study := find_study(folder):
        cause = f"it holds a whole {study.kind}"
        advice = Command(f"lab report {quote(str(folder))}")
        raise Refused(f"read {folder} as one run", cause, advice)


def _not_a_run(folder: Path) -> Refused:
    kind = kind_of(folder)
    what = f"read {folder} as the run of an experiment"
    return Refused(what, f"it is a {kind.title}", kind.next_step(folder))
