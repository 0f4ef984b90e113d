"""Overrides move the values that depend on them, and the experiment knows which values the user chose."""

from pathlib import Path

import pytest

from lab.core.errors import Refused
from lab.experiments.dump import extending_file, write_new_file
from lab.experiments.experiment import Experiment
from lab.experiments.load import load_experiment, read_source
from lab.experiments.overrides import overridden_by


@pytest.mark.parametrize(
    ("name", "overrides", "heals_at_s"),
    [
        ("cascade", ["outage_s=150"], [150]),
        ("cascade", ["outage_s=18"], [18]),
        ("cascade", ["outage_s=2m", "outage_s=12.8"], [12.8]),
        ("cascade", ["outage_s=150", "faults.0.heal_at_s=75"], [75]),
        ("cascade", ["faults.0.heal_at_s=75", "outage_s=150"], [75]),
        ("cascade", ["outage_s=100", "faults.0.heal_at_s=100", "outage_s=120"], [100]),
        ("cascade", ["faults=[{fault: flap-broker, heal_at_s: 60}]", "outage_s=150"], [60]),
        ("cascade", ["outage_s=45", "faults=[{fault: pause-broker}]", "outage_s=150"], [150]),
        ("cascade", ["flood_s=0", "recovery_s=200"], [60]),
        ("cascade", ["faults.0.heal_at_s=100"], [100]),
        ("partition", ["outage_s=120"], [8, 60, 120]),
        ("shared-runtime", ["outage_s=100"], [100, 100]),
    ],
)
def test_a_fault_that_ends_with_a_phase_follows_it(
    name: str, overrides: list[str], heals_at_s: list[float]
) -> None:
    assert [fault.heal_at_s for fault in load_experiment(name, overrides).faults] == heals_at_s


def test_a_files_limit_that_starts_when_the_outage_ends_follows_it(tmp_path: Path) -> None:
    (mine := tmp_path / "mine.yaml").write_text(
        "extends: cascade\nlimits: [{name: x, series: consul_read_ms, max: 9, from_s: 60, to_s: 200}]"
    )
    (limit,) = load_experiment(str(mine), ["outage_s=90"]).limits
    assert (limit.from_s, limit.to_s) == (90, 200)


@pytest.mark.parametrize("override", ["workload.pods=30", "workload={pods: 30}"])
def test_pod_churn_follows_the_number_of_pods(override: str) -> None:
    assert load_experiment("shared-runtime", [override]).faults[1].pods_high == 30


@pytest.mark.parametrize(
    "override",
    ["outage_s=long", "outage_s=[1]", "workload=3", "workload.pods=many", "faults=3", "faults=[3]"],
)
def test_an_invalid_value_is_one_error(override: str) -> None:
    with pytest.raises(Refused) as caught:
        load_experiment("shared-runtime", [override])
    assert len(caught.value.cause.splitlines()) == 1


def test_a_new_file_has_the_moved_values_and_only_overrides_count_as_set(tmp_path: Path) -> None:
    mine = tmp_path / "mine.yaml"
    write_new_file(mine, extending_file(mine, read_source("cascade"), ["outage_s=150"]))
    experiment = load_experiment(str(mine), ["shape={pinned: true}"])
    assert experiment.faults[0].heal_at_s == 150
    assert experiment.is_set_by_option("shape.cap_period_s")
    assert not experiment.is_set_by_option("outage_s")


def test_the_set_paths_survive_a_copy_but_are_not_stored() -> None:
    experiment = load_experiment("cascade", ["workload.pods=30"])
    stored = Experiment.model_validate_json(experiment.model_dump_json())
    assert experiment.model_copy(update={"seed": 1}).is_set_by_option("workload.pods")
    assert not stored.is_set_by_option("workload.pods")
    assert stored == experiment


def test_an_arm_may_replace_the_list_in_which_an_option_sets_a_value() -> None:
    overrides = overridden_by(["faults.0.heal_at_s=50", "seed=1"], ["faults=[]", "seed=2"])
    experiment = load_experiment("cascade", overrides)
    assert (experiment.faults, experiment.seed) == ([], 2)
