"""Reads the recorded runs, and makes edited copies of them."""

import functools
from dataclasses import replace

from lab.core.paths import project
from lab.core.requests import LoadRequest, find_requests, read_requests
from lab.history.history import HISTORY_FILE, History


def _folder(run):
    return project() / ("lab/examples/run" if run == "example" else f"tests/data/recorded/{run}")


@functools.cache
def recorded(run):
    return History.read(_folder(run) / HISTORY_FILE)


@functools.cache
def recorded_requests(run):
    if event := recorded(run).first_event("requests"):
        return list(map(LoadRequest._make, event["rows"]))
    file = find_requests(_folder(run))
    return file and read_requests(file)


def renumbered(events):
    """Return a history without gaps in `seq`, which alone would make its verdict unknown."""
    return History([replace(event, seq=seq, cause=None) for seq, event in enumerate(events)])


def with_experiment(history, **fields):
    """Return a copy in which the experiment has these fields."""

    def changed(event):
        return replace(event, fields={**event.fields, "experiment": event["experiment"] | fields})

    return History(
        [changed(event) if "experiment" in event.fields else event for event in history.events]
    )
