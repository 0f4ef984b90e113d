"""The equations of the fit are tested on a recorded run, without simulating."""

from dataclasses import replace

import numpy as np

from lab.core.paths import project
from lab.history.history import History
from lab.sim.fit.equations import fit_costs
from lab.sim.fit.observed import read_observations
from lab.sim.fit.run_sums import sums_of_run


def test_a_fitted_latency_is_the_measured_median_without_rounding_errors() -> None:
    run = read_observations(project() / "tests/data/recorded/no-eviction")
    latencies_ms = np.array([10.0] * 10 + [49.74] + [90.0] * 10)

    estimates = fit_costs([replace(run, latencies_ms={"page": latencies_ms})])

    assert estimates["page_ms"].value == 49.74


def test_a_series_without_samples_adds_nothing_to_the_sums_of_a_run() -> None:
    history = History.read(project() / "tests/data/recorded/no-eviction/history.jsonl.gz")
    others = [event for event in history.events if event.get("series") != "nodes_not_ready"]

    assert sums_of_run(history).not_ready_s > 0
    assert sums_of_run(History(others)).not_ready_s == 0
