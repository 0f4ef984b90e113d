"""The equations of the fit are tested on a recorded run, without simulating."""

from dataclasses import replace

import numpy as np

from lab.core.paths import project
from lab.sim.fit.equations import fit_costs
from lab.sim.fit.observed import read_observations


def test_a_fitted_latency_is_the_measured_median_without_rounding_errors() -> None:
    run = read_observations(project() / "tests/data/recorded/no-eviction")
    latencies_ms = np.array([10.0] * 10 + [49.74] + [90.0] * 10)

    estimates = fit_costs([replace(run, latencies_ms={"page": latencies_ms})])

    assert estimates["page_ms"].value == 49.74
