"""The fit recovers the parameters that a run was made with, and claims no more certainty than the runs give."""

from pathlib import Path

import numpy as np
import pytest

from lab.backends.simulator import SimulationJob, execute_job
from lab.experiments.experiment import Experiment
from lab.experiments.load import load_experiment
from lab.history.history import History
from lab.sim.chain.parameters import Costs
from lab.sim.chain.world import simulate
from lab.sim.fit import renewals, run_sums, store
from lab.sim.fit.equations import fit_costs
from lab.sim.fit.observed import read_observations

pytestmark = pytest.mark.slow

TRUE = Costs(
    line_shipped_s=240e-6,
    pod_cores=0.0066,
    starved_pod_cores=0.0105,
    system_share=0.075,
    call_spread=0.6,
    starved_read_ms=900.0,
)
"""These costs differ from the defaults, which exposes a fit that does not move."""

BUSY = [
    "workload.pods=35",
    "workload.requests_per_s=10",
    "rest_of_pool.members=0",
    "kubernetes.max_skew=0",
    "shape.cap_period_s=0.1",
    "shape.cap_multiple=1.35",
    "shape.node_grace_period_s=12",
    "recovery_s=120",
    "outage_s=120",
    "faults.0.heal_at_s=120",
]
"""These settings give enough pods that a run shows every cost that is fitted, servers that are never slow, and kubelets that still renew
some leases."""


def as_real(folder: Path, experiment: Experiment, costs: Costs = TRUE) -> Path:
    """Store a simulated run whose history says that it is real."""
    history = execute_job(SimulationJob(experiment, costs, {}, ""), folder).folder / "history.jsonl"
    history.write_text(history.read_text().replace('"simulated"', "null", 1))
    return folder


WITHIN = {
    "line_shipped_s": 0.05,
    "pod_cores": 0.15,
    "starved_pod_cores": 0.15,
    "system_share": 0.30,
    "call_spread": 0.35,
    "starved_read_ms": 0.25,
    "page_ms": 0.1,
}


def test_the_fit_recovers_known_costs_and_omits_unobserved_ones(tmp_path: Path) -> None:
    seen = [
        read_observations(
            as_real(tmp_path / seed, load_experiment("cascade", [*BUSY, f"seed={seed}"]))
        )
        for seed in "12"
    ]
    found = fit_costs(seen)
    for name, within in WITHIN.items():
        assert found[name].value == pytest.approx(getattr(TRUE, name), rel=within), name
        assert found[name].low <= found[name].value <= found[name].high
        assert found[name].seen
    assert "message_s" not in found
    assert fit_costs(seen[:1])["line_shipped_s"].n < found["line_shipped_s"].n


def test_a_rolling_update_shows_the_work_to_create_and_to_remove_a_pod(tmp_path: Path) -> None:
    """The pause is so long that a node does only one step at a time."""
    costs = Costs(create_s=1.5, remove_s=1.0, turn_ms=10.0)
    run = read_observations(
        as_real(tmp_path, load_experiment("ordinary-day", ["faults.1.pause_s=30"]), costs)
    )
    found = fit_costs([run])
    assert (found["create_s"].value, found["remove_s"].value) == pytest.approx((1.5, 1.0), rel=0.35)
    assert "system_share" not in found  # A starting pod is no backlog.


def test_measure_sums_pending_pods_and_lost_nodes() -> None:
    outcome = simulate(
        load_experiment("log-burst"), store.load_calibration(store.PER_POD_CALIBRATION).costs()
    )
    waited_s, _, _, since_s, lost_s, losses, _, member_s = run_sums.sums_of_run(
        History(outcome.events)
    )
    assert 0 < waited_s < since_s
    assert lost_s > losses > 0
    assert member_s > 10 * 170


def test_quantiles_of_retried_calls_match_random_samples() -> None:
    chance, took_s = np.random.default_rng(1), []
    for _ in range(20_000):
        waited_s = 0.0
        while (call_s := 2.5 * chance.lognormal(0, 1.0)) > 4.0:
            waited_s += 4.0
        took_s.append(waited_s + call_s)
    assert renewals.call_time_quantiles(2.5, 1.0, 4.0) == pytest.approx(
        np.quantile(took_s, renewals.RENEWAL_QUANTILES), rel=0.05
    )
