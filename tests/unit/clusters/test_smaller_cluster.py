"""Tests `workload.app_nodes`, with which a run gets a cluster with fewer app nodes."""

import pytest

from lab.clusters.kind.bring_up import first_pod_count
from lab.clusters.kind.config import main_config
from lab.core.errors import LabError
from lab.experiments.load import load_experiment
from lab.sizing.flood import backlog_for_cap
from lab.sizing.measure import CpuUse


def test_the_remaining_nodes_keep_their_names_and_ports():
    full = main_config()
    smaller = full.with_app_nodes(3)
    assert smaller.roles == dict(list(full.roles.items())[:5])
    assert smaller.host_ports == full.host_ports


@pytest.mark.parametrize("name", ["cascade", "small-cascade", "production"])
def test_a_wiped_cluster_starts_the_pods_of_the_next_run_on_its_nodes(name):
    workload = load_experiment(name).workload
    config = main_config().with_app_nodes(workload.app_nodes or 5)
    assert first_pod_count(config) == workload.pods


@pytest.mark.parametrize("smaller", ["small-cascade", "production"])
def test_a_node_of_a_smaller_cluster_gets_the_backlog_of_one_of_cascade(smaller):
    use = CpuUse(app_cores=0.05, core_cores=0.2)
    plans = [
        backlog_for_cap(0.12, use, 0.0001, 110, load_experiment(name).workload)
        for name in ("cascade", smaller)
    ]
    assert plans[0] == plans[1]


@pytest.mark.parametrize(
    "change", ["runbook=[{action: pause-shippers}]", "faults.0.fault=stress-node"]
)
def test_what_lab_heal_would_undo_on_missing_nodes_is_refused(change):
    with pytest.raises(LabError, match=r"workload\.app_nodes must be 0"):
        load_experiment("cascade", ["workload.app_nodes=3", "workload.backlog_s=0", change])
