"""Tests that the simulator's refusal names the overrides that let it run, and only if they do."""

import shlex

import pytest

from lab.backends.dispatch import refuse_unsupported
from lab.core.errors import Refused
from lab.experiments.load import ExperimentSource, load_experiment


def source(fields):
    return ExperimentSource(
        "mine",
        f"{{name: mine, title: t, hypothesis: h, outage_s: 30, expected: {{verdict: held}}, {fields}}}",
    )


def refusal(fields, *overrides):
    with pytest.raises(Refused) as caught:
        refuse_unsupported(load_experiment(source(fields), overrides), "sim")
    return caught.value


@pytest.mark.parametrize(
    ("fields", "overrides"),
    [
        ("shape: {capped: false}", ["shape.capped=true"]),
        (
            "vault: {storage: raft}, workload: {shipper: rsyslog}",
            ["workload.shipper=kafka-python", "vault.storage=consul"],
        ),
        ("workload: {compared_shippers: [rsyslog]}", ["workload.compared_shippers=[]"]),
        ("components: [manifests/mitigations/agent-gc]", ["components=[]"]),
        ("workload: {deployment: chart}", ["workload.deployment={}"]),
    ],
)
def test_the_refusal_names_overrides_with_which_the_file_is_simulated(fields, overrides):
    options = shlex.split(refusal(fields).next_step.partition(" add ")[2].partition(";")[0])
    assert options == [word for override in overrides for word in ("--set", override)]
    refuse_unsupported(load_experiment(source(fields), overrides), "sim")


@pytest.mark.parametrize(
    "fields",
    [
        "shape: {capped: false}, faults: [{fault: stop-node}]",
        "shape: {capped: false}, limits: [{name: a, series: host_stolen_ratio, max: 5 %}]",
        "workload: {shipper: rsyslog}, shape: {capped: false}, kafka: {quota: true}, limits: [{name: a, series: kafka_throttle_s, max: 1}]",
    ],
)
def test_no_overrides_are_advised_if_the_simulator_would_still_refuse(fields):
    assert "--set" not in refusal(fields).next_step


def test_no_overrides_are_advised_that_make_the_experiment_invalid():
    assert "--set" not in refusal("neighbour: {pods: 5}", "expected.neighbour=calm").next_step


def test_a_value_from_the_command_line_is_not_answered_with_a_second_override():
    advice = refusal("seed: 1", "shape.capped=false").next_step
    assert "without the option that sets shape.capped" in advice
    assert "--set" not in advice


def test_the_refusal_of_kubernetes_default_eviction_rate_names_the_rate_that_is_simulated():
    cause = refusal("kubernetes: {node_eviction_rate: 0.1}").cause
    assert "kubernetes.node_eviction_rate=5" in cause
    assert "default" not in cause


@pytest.mark.parametrize(
    "command", [["run", "--world", "sim"], ["run", "--dry-run"], ["experiments", "validate"]]
)
def test_an_experiment_for_no_world_gets_one_message_with_both_causes(lab, tmp_path, command):
    file = tmp_path / "nowhere.yaml"
    file.write_text(source("agents: 2000, faults: [{fault: pause-agents, share: 0.01}]").text)

    answer = lab(*command, str(file))

    text = " ".join(answer.text.split())
    assert answer.code == 2
    assert "only works in the simulator, which cannot simulate the fault pause-agents" in text
