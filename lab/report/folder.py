"""Reads the folder of a stored run and judges its history, without writing any file."""

import os
from collections.abc import Mapping
from pathlib import Path, PurePath
from shlex import quote
from typing import Any

from lab.checkers.judge import judge
from lab.checkers.requests import requests_as_samples
from lab.checkers.verdict import Verdict
from lab.core.errors import Refused
from lab.core.formatting import join_with_and, pluralize
from lab.core.requests import LoadRequest, find_requests, read_requests
from lab.core.stored import find_stored, open_stored, subfolders_with_file
from lab.history.history import HISTORY_FILE, History, parse_event

STUDY_PAGES = {"edge.html": "an edge search", "sweep.html": "a sweep"}
"""The folder of a study is recognized by its page."""


def read_and_judge(folder: Path) -> tuple[History, Verdict]:
    """Read and judge the history, and add the users' requests to it as series.

    The verdict has a warning if the requests are missing or unreadable.

    Raises:
        Refused: the history is missing or damaged, or is not that of an experiment.
    """
    if not find_stored(folder / HISTORY_FILE):
        _refuse_folder_of_runs(folder)
    history = History.read(folder / HISTORY_FILE)
    requests, warning = _load_user_requests(history, folder)

    verdict = judge(history, requests)
    if warning:
        verdict = verdict.model_copy(update={"warnings": [*verdict.warnings, warning]})

    history.add_samples(list(requests_as_samples(requests or ())))
    return history, verdict


def read_header(folder: Path) -> dict[str, Any]:
    """Read only the first event of the history in `folder`.

    Raises:
        Refused: the history cannot be read, is damaged, is not that of an experiment, or is from
            a newer version of the lab.
    """
    path = folder / HISTORY_FILE
    try:
        with open_stored(path) as file:
            header = parse_event(file.readline())
    except (OSError, EOFError, ValueError) as error:
        if isinstance(error, OSError) and error.strerror:
            cause = error.strerror
        else:
            cause = f"its first line is not an event: {error}"
        advice = "restore the file, or make it readable"
        raise Refused(f"read the history {path}", cause, advice) from error

    return dict(History([header], f"the history {path}").header.fields)


def name_run(header: Mapping[str, Any]) -> str:
    """Return what a run was, such as "cascade with kubelet-weight (simulated)"."""
    name: str = header["experiment"]["name"]

    if fixes := name_fixes(header):
        name += f" with {join_with_and(fixes)}"
    if header.get("world") == "simulated":
        name += " (simulated)"
    return name


def name_fixes(header: Mapping[str, Any]) -> list[str]:
    """Return the run's fixes. Of one that is given as a path, only the last part is kept."""
    return [PurePath(fix).name or fix for fix in header.get("fixes") or ()]


def display_name(name: str) -> str:
    """Return the name of a folder, with a replacement character for each invalid byte."""
    return os.fsencode(name).decode(errors="replace")


def _refuse_folder_of_runs(folder: Path) -> None:
    """Refuse the folder of a study, or a folder with runs in it, and say where to look instead."""
    what = f"read a run in {folder}"
    runs = list(subfolders_with_file(HISTORY_FILE, folder))

    advice = []
    if runs:
        advice.append(f"name the folder of one run, such as {quote(str(runs[-1]))}")

    for page_name, study in STUDY_PAGES.items():
        page = folder / page_name
        if page.is_file():
            advice.insert(0, f"open its page {quote(str(page))}")
            raise Refused(what, f"it is the folder of {study}", ", or ".join(advice))

    if runs:
        cause = f"it is not a run, but has {pluralize(len(runs), 'run')} in it"
        raise Refused(what, cause, advice[0])


def _load_user_requests(
    history: History, folder: Path
) -> tuple[list[LoadRequest] | None, str | None]:
    """Return the users' requests and None, or None and a warning that says why there are none."""
    recorded = history.first_event("requests")
    if recorded:
        return [LoadRequest._make(row) for row in recorded["rows"]], None

    # Some histories lack the requests, so the CSV file is the fallback.
    path = find_requests(folder)
    if path is None:
        return None, "there is no file with users' requests, so they are not judged"
    try:
        return read_requests(path), None
    except (OSError, EOFError, ValueError) as error:
        return None, f"users' requests are not judged, because {path.name} cannot be read: {error}"
