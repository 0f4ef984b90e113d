"""Reads the history of a stored run and judges it, without writing files."""

from pathlib import Path
from shlex import quote

from lab.checkers.judge import judge
from lab.checkers.requests import requests_as_samples
from lab.checkers.verdict import Verdict
from lab.core.errors import Refused
from lab.core.formatting import pluralize
from lab.core.requests import LoadRequest, find_requests, read_requests
from lab.core.stored import find_stored, subfolders_with_file
from lab.history.history import HISTORY_FILE, History
from lab.shippers.proof.comparison import is_shipper_fix
from lab.shippers.scorecard.history import is_shipper_test

STUDY_PAGES = {"edge.html": "an edge search", "sweep.html": "a sweep"}


def read_and_judge(folder: Path) -> tuple[History, Verdict]:
    """Read and judge the history, and add the users' requests to it as series.

    The verdict has a warning if the requests are missing or unreadable.

    Raises:
        Refused: the history is missing or damaged, or is that of a shipper test.
    """
    refuse_shipper_test(folder)
    if not find_stored(folder / HISTORY_FILE):
        _refuse_folder_of_runs(folder)
    history = History.read(folder / HISTORY_FILE)
    requests, problem = _load_user_requests(history, folder)
    verdict = judge(history, requests)
    history.add_samples(list(requests_as_samples(requests or ())))
    return history, verdict.model_copy(update={"warnings": [*verdict.warnings, problem]}) if problem else verdict


def refuse_shipper_test(folder: Path) -> None:
    """Refuse the folder of a shipper test or a shipper fix, which has scenarios instead of an experiment's phases and links."""
    if is_shipper_fix(folder):
        next_step = f"print its result with `lab judge {quote(str(folder))}`, or name one of the tests in it"
        raise Refused(f"read {folder} as a single run", "it is the folder of a shipper fix", next_step)
    if is_shipper_test(folder):
        next_step = f"print its scorecard with `lab judge {quote(str(folder))}`, or see its page with `lab serve`"
        raise Refused(f"read {folder} as the run of an experiment", "it is a shipper test", next_step)


def _refuse_folder_of_runs(folder: Path) -> None:
    """Refuse the folder of a study, or a folder with runs in it, and say where to look instead."""
    what = f"read a run in {folder}"
    runs = list(subfolders_with_file(HISTORY_FILE, folder))
    choose = [f"name the folder of one run, such as {quote(str(runs[-1]))}"] if runs else []
    for name, study in STUDY_PAGES.items():
        if (folder / name).is_file():
            raise Refused(what, f"it is the folder of {study}", ", or ".join([f"open its page {quote(str(folder / name))}", *choose]))
    if runs:
        raise Refused(what, f"it is not a run, but has {pluralize(len(runs), 'run')} in it", choose[0])


def _load_user_requests(history: History, folder: Path) -> tuple[list[LoadRequest] | None, str | None]:
    """Return the users' requests, or None and the reason. Some histories lack them, so the CSV file is the fallback."""
    if recorded := history.first_event("requests"):
        return list(map(LoadRequest._make, recorded["rows"])), None
    place = find_requests(folder)
    if place is None:
        return None, "there is no file with users' requests, so they are not judged"
    try:
        return read_requests(place), None
    except (OSError, EOFError, ValueError) as error:
        return None, f"users' requests are not judged, because {place.name} cannot be read: {error}"
