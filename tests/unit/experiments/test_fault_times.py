"""Tests the default end of a fault, and the checks on the lengths of faults and phases."""

import pytest

from lab.core.errors import Refused
from lab.experiments.dump import yaml_with_defaults
from lab.experiments.load import ExperimentSource, load_experiment
from lab.runner.timeline import timeline

SOURCE = ExperimentSource(
    "mine",
    "{name: mine, title: t, hypothesis: h, outage_s: 90, limits: [{name: a, series: requests_failed_ratio, max: 0}]}",
)


def load(*overrides):
    return load_experiment(SOURCE, overrides)


def reloaded(experiment):
    return load_experiment(ExperimentSource("again", yaml_with_defaults(experiment)))


@pytest.mark.parametrize("kind", ["kill-consul-leader", "kill-shipper"])
def test_a_fault_that_acts_once_can_be_repeated_without_a_heal(kind):
    experiment = load(
        f"faults=[{{fault: {kind}, inject_at_s: 60}}, {{fault: {kind}}}, {{fault: {kind}, inject_at_s: 30}}]"
    )
    steps = [
        (step.at_s, step.kind) for step in timeline(experiment) if step.fault_index is not None
    ]
    assert steps == [
        (0, "inject"),
        (30, "heal"),
        (30, "inject"),
        (60, "heal"),
        (60, "inject"),
        (90, "heal"),
    ]
    assert reloaded(experiment) == experiment


def test_another_kind_of_fault_does_not_end_one_that_acts_once():
    assert (
        load("faults=[{fault: kill-consul-leader}, {fault: kill-shipper, inject_at_s: 30}]")
        .faults[0]
        .heal_at_s
        == 90
    )


def test_two_kills_at_the_same_time_are_refused_without_naming_a_heal():
    with pytest.raises(Refused, match=r"faults.1.inject_at_s \(0\) must differ") as caught:
        load("faults=[{fault: kill-shipper}, {fault: kill-shipper}]")
    assert "heal" not in caught.value.cause


@pytest.mark.parametrize("second", ["pause-broker", "stop-broker"])
def test_the_refusal_of_overlapping_faults_names_the_field_to_set(second):
    faults = f"faults=[{{fault: pause-broker}}, {{fault: {second}, inject_at_s: 30}}]"
    with pytest.raises(Refused, match=r"set faults\.0\.heal_at_s to 30 or less"):
        load(faults)
    load(faults, "faults.0.heal_at_s=30")


@pytest.mark.parametrize("fault", ["stop-node", "stress-node, freeze_kubelet: true"])
def test_a_node_that_returns_within_the_grace_period_gets_a_warning_with_advice_that_works(fault):
    overrides = [
        f"faults=[{{fault: {fault}, inject_at_s: 5}}]",
        "outage_s=20",
        "shape.node_grace_period_s=20",
    ]
    (warning,) = load(*overrides).notices
    assert "lasts 15 s" in warning
    assert "shape.node_grace_period_s (20 s)" in warning
    assert load(*overrides, warning.partition("--set ")[2]).notices == ()


def test_the_advice_for_a_stop_that_ends_before_the_outage_moves_its_heal():
    overrides = ["faults=[{fault: stop-node, heal_at_s: 5}]", "outage_s=10"]
    (warning,) = load(*overrides).notices
    assert load(*overrides, *(part.strip() for part in warning.split("--set ")[1:])).notices == ()


def test_a_short_fault_that_takes_no_node_down_gets_no_warning():
    assert load("faults=[{fault: stress-node}]", "outage_s=5").notices == ()


def test_a_short_recovery_is_valid_if_only_limits_decide():
    experiment = load("recovery_s=20")
    assert (experiment.recovery_s, reloaded(experiment)) == (20, experiment)


def test_a_short_recovery_is_refused_with_a_way_out_if_links_decide():
    with pytest.raises(Refused, match="--set metastable_after_s=20"):
        load("recovery_s=20", "hypothesis_links=[10]")
