"""Reads the history of a stored run and judges it, without writing files."""

import os
from pathlib import Path
from shlex import quote
from typing import Any

from lab.checkers.judge import judge
from lab.checkers.requests import requests_as_samples
from lab.checkers.verdict import Verdict
from lab.core.errors import Refused
from lab.core.formatting import pluralize
from lab.core.requests import LoadRequest, find_requests, read_requests
from lab.core.stored import find_stored, open_stored, subfolders_with_file
from lab.history.header import complete_header
from lab.history.history import HISTORY_FILE, History, parse_event

STUDY_PAGES = {"edge.html": "an edge search", "sweep.html": "a sweep"}


def read_and_judge(folder: Path) -> tuple[History, Verdict]:
    """Read and judge the history, and add the users' requests to it as series.

    The verdict has a warning if the requests are missing or unreadable.

    Raises:
        Refused: the history is missing or damaged, or is not that of an experiment.
    """
    if not find_stored(folder / HISTORY_FILE):
        _refuse_folder_of_runs(folder)
    history = History.read(folder / HISTORY_FILE)
    requests, problem = _load_user_requests(history, folder)
    verdict = judge(history, requests)
    history.add_samples(list(requests_as_samples(requests or ())))
    return history, verdict.model_copy(update={"warnings": [*verdict.warnings, problem]}) if problem else verdict


def display_name(name: str) -> str:
    """Return the name of a folder, with a replacement character for each invalid byte."""
    return os.fsencode(name).decode(errors="replace")


def read_header(folder: Path) -> dict[str, Any]:
    """Read only the first event of the history in `folder`.

    Raises:
        Refused: it cannot be read, is damaged, is not that of an experiment, or is from a newer version of the lab.
    """
    path = folder / HISTORY_FILE
    try:
        with open_stored(path) as file:
            header = parse_event(file.readline())
    except (OSError, EOFError, ValueError) as error:
        cause = (isinstance(error, OSError) and error.strerror) or f"its first line is not an event: {error}"
        raise Refused(f"read the history {path}", cause, "restore the file, or make it readable") from error
    return complete_header(header.fields, f"the history {path}")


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
