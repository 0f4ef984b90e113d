"""Reads the stored sweeps, from which the manual's tables of results are generated.

A *sweep* runs several *variants* of an experiment, each a few times. Its `runs.csv` is stored as
docs/sweeps/NAME.csv, with one row for each run. The first column names the run's variant.
"""

import csv
import math

from lab.core.paths import project

SweepRow = dict[str, str]
"""One run, by column: `{"arm": "rsyslog", "verdict": "held", ...}`. An unknown figure is ""."""


def read_rows(name: str) -> list[SweepRow]:
    """Return every run of a stored sweep, also those without a verdict."""
    path = project() / "docs" / "sweeps" / f"{name}.csv"
    with path.open(encoding="utf-8", newline="") as file:
        return list(csv.DictReader(file))


def stored_sweep(name: str) -> dict[str, list[SweepRow]]:
    """Return the runs that have a verdict, by variant."""
    runs_by_variant: dict[str, list[SweepRow]] = {}
    for run in read_rows(name):
        if run["verdict"] != "unknown":
            variant, *_ = run.values()
            runs_by_variant.setdefault(variant, []).append(run)
    return runs_by_variant


def figure_or_worst(run: SweepRow, column: str) -> float:
    """Return a figure of harm, or infinity if it is unknown, so that a gap never looks good."""
    return float(run[column] or math.inf)


def count_failures(run: SweepRow) -> float:
    """Return the failed requests and deploys of a run, or infinity if they are not known."""
    return figure_or_worst(run, "requests_failed") + figure_or_worst(run, "deploys_failed")
