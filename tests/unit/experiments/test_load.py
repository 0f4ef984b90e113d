"""The error for an invalid experiment names the line, the field and the allowed values."""

import re
from contextlib import nullcontext
from pathlib import Path

import pytest

from lab.core.errors import Refused
from lab.core.paths import project
from lab.experiments.experiment import Experiment
from lab.experiments.load import EXPERIMENTS, ExperimentSource, load_experiment
from tests.support.lessons import QUERIES_CASCADE

CASCADE = (project() / "tests/data/golden/log-burst.yaml").read_text()
"""A complete file, as users copied it from an earlier release."""


def refusal(text: str, *changes: str) -> str:
    with pytest.raises(Refused) as caught:
        load_experiment(ExperimentSource("mine", text), changes)
    return caught.value.cause


@pytest.mark.parametrize(
    ("name", "other", "same"),
    [
        ("baseline", "cascade", {"steady_s", "outage_s", "recovery_s", "shape", "workload"}),
        ("rehearsal", "cascade", {"steady_s", "outage_s", "shape", "workload", "faults"}),
        ("flapping", "log-burst", {"steady_s", "recovery_s", "shape", "workload", "expected"}),
        ("partition", "log-burst", {"steady_s", "recovery_s", "shape", "workload", "expected"}),
        ("gossip-cure", "gossip-poison", {"consul", "expected"}),
    ],
)
def test_experiments_that_are_compared_differ_only_in_their_subject(
    name: str, other: str, same: set[str]
) -> None:
    fields = same | {"flood_s", "metastable_after_s", "seed", "kubernetes", "rest_of_pool"}
    its_queries = ["workload.watches=2000"] if name == "rehearsal" else []
    one, two = load_experiment(name), load_experiment(other, its_queries)
    of_the_fault = {} if one.faults else {"workload": {"backlog_s"}}
    assert one.model_dump(include=fields) == two.model_dump(include=fields, exclude=of_the_fault)


def test_the_lessons_cascade_differs_only_in_its_load_on_consul() -> None:
    changes = ["workload.watches=2000", "workload.drain_s=110", "kubernetes.max_skew=0"]
    changes += ["workload.backlog_nodes_share=1", "rest_of_pool.members=0"]
    cascade = load_experiment("cascade", changes)
    own = {"name", "title", "adaptable"}
    assert load_experiment(QUERIES_CASCADE).model_dump(exclude=own) == cascade.model_dump(
        exclude=own
    )


def test_ordinary_day_has_the_platform_and_load_of_cascade() -> None:
    fields = set(Experiment.model_fields) - {
        "name",
        "title",
        "hypothesis",
        "hypothesis_links",
        "faults",
        "expected",
        "adaptable",
    }
    fields -= {"outage_s", "flood_s", "recovery_s", "metastable_after_s"}
    assert load_experiment("ordinary-day").model_dump(include=fields) == load_experiment(
        "cascade", ["outage_s=10"]
    ).model_dump(include=fields)


def test_a_file_without_the_fields_for_consul_keeps_one_service_and_no_cap() -> None:
    text = re.sub(r"(?m)^  (services|consul_cap_multiple|node_grace_period_s):.*\n", "", CASCADE)
    experiment = load_experiment(ExperimentSource("mine", text))
    assert (
        experiment.workload.own_services,
        experiment.shape.consul_cap_multiple,
        experiment.shape.node_grace_period_s,
    ) == (0, 0, 12)


def test_two_faults_that_scale_the_app_are_refused() -> None:
    faults = "faults=[{fault: rolling-update, heal_at_s: 9}, {fault: churn-pods, heal_at_s: 9, pods_low: 1, pods_high: 10}]"
    assert "both churn-pods and rolling-update" in refusal(CASCADE, faults)


def test_cascade_has_no_synthetic_log_burst() -> None:
    assert load_experiment("cascade").workload.flood_lines_per_s == 0


@pytest.mark.parametrize(
    ("old", "new", "said"),
    [
        (
            "pods: 10",
            "podz: 35",
            "workload.podz: unknown field, did you mean pods?; allowed: agents_per_pod, app_nodes, backlog_nodes_share",
        ),
        ("pods: 10", "pods: 2.5", "workload.pods is 2.5; allowed: a whole number, 1 to 5000"),
        ("pods: 10", "pods:", "workload.pods is empty"),
        ("pods: 10", "pods: true", "workload.pods is true"),
        (
            "steady_s: 40",
            "steady_s: .nan",
            "steady_s is .nan; allowed: a number of seconds, 10 to 3600, or a time such as 90s or 5m",
        ),
        ("steady_s: 40", "steady_s: 1h30m", "steady_s is 1h30m (5400 seconds, too long)"),
        (
            "pause-broker",
            "pause-brokr",
            "faults.0.fault is pause-brokr; allowed: pause-broker, flap-broker, ",
        ),
        (
            "heal_at_s: 40",
            "heal_by_s: 40",
            "faults.0.heal_by_s: unknown field, did you mean heal_at_s?; allowed: fault, heal_at_s",
        ),
        (
            "heal_at_s: 40",
            "heal_at_s: x",
            "faults.0.heal_at_s is x; allowed: a number of seconds, 0 to 3600",
        ),
        (
            "heal_at_s: 40",
            "heal_at_s: 90",
            "faults.0.heal_at_s (90) must not be after outage_s (40)",
        ),
        (
            "recovery_s: 300",
            "recovery_s: 30",
            "recovery_s (30) must be at least metastable_after_s (60)",
        ),
        ("[0, 1", "[99, 1", "expected.links.0 is 99; allowed: 0, 1, 2, 3, "),
    ],
)
def test_a_wrong_field_is_named_with_its_line_and_what_is_allowed(
    old: str, new: str, said: str
) -> None:
    line = CASCADE.partition(old)[0].count("\n") + 1
    assert refusal(CASCADE.replace(old, new)).startswith(f"line {line}: {said}")


def test_all_errors_are_reported_at_once() -> None:
    answer = refusal(CASCADE.replace("hypothesis:", "hypothesi:").replace("pods: 10", "pods: -1"))
    assert len(answer.splitlines()) == 3
    assert "line 1: hypothesis: the field is missing" in answer


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("title: [", "line 1, column 9"),
        ("name: a\nname: b\n", 'line 2, column 1: found duplicate key "name"'),
        ("a: *b\n", "this text needs quotes"),
        ("a:\n\tb: 1\n", "line 2, column 1"),
        ("", "the file must have fields"),
        ("- a\n", "the file must have fields"),
        ("just words", "the file must have fields"),
    ],
)
def test_a_file_that_is_no_experiment_at_all_is_refused_in_one_sentence(
    text: str, said: str
) -> None:
    assert said in refusal(text)


def test_fields_can_be_set_from_the_command_line() -> None:
    changed = load_experiment(
        "log-burst",
        [
            "workload.pods=3",
            "faults.0.heal_at_s=30",
            "title=Other words",
            "shape={cap_multiple: 3}",
        ],
    )
    assert (
        changed.workload.pods,
        changed.faults[0].heal_at_s,
        changed.title,
        changed.shape.cap_multiple,
    ) == (3, 30, "Other words", 3)


@pytest.mark.parametrize(
    ("name", "change", "said"),
    [
        (
            "cascade",
            "workload.requests_per_s=x",
            "workload.requests_per_s is x; allowed: a number, more than 0, at most 2000",
        ),
        (
            "cascade",
            "workload.podz=3",
            "--set workload.podz=3: workload.podz: unknown field, did you mean pods?",
        ),
        ("cascade", "faults.1.heal_at_s=3", "there is no 1: the list has length 1, counted from 0"),
        ("cascade", "title.x=3", "there is no x: 'Kafka"),
        ("cascade", "workload.logging", "it is not FIELD=VALUE; allowed: true or false"),
        (
            "cascade",
            "workload=[",
            "workload: [ is not YAML; allowed: the fields pods, app_nodes, agents_per_pod",
        ),
        (
            "cascade",
            "workload={logging: false}",
            "faults.0.fault (pause-broker) needs workload.logging",
        ),
        (
            "log-burst",
            "faults.0.inject_at_s=45",
            "heal_at_s (40) must be greater than inject_at_s (45)",
        ),
        (
            "partition",
            "faults.2.inject_at_s=50",
            "must not be before the heal of the partition-broker before it (60)",
        ),
        ("gossip-cure", "runbook.0.kay=new", "runbook.0.kay: unknown field, did you mean key?"),
        ("gossip-cure", "remedies=[]", "remedies is replaced by runbook"),
        ("gossip-cure", "remedies.0.key=unchanged", "remedies is replaced by runbook"),
        ("shared-gossip", "runbook=[{action: new-gossip-key}]", "needs neighbour.pool own"),
        (
            "gossip-poison",
            "workload.flood_lines_per_s=10",
            "workload.flood_lines_per_s (10) must be 0 without workload.logging",
        ),
        (
            "gossip-poison",
            "workload.shipper=rsyslog",
            "workload.shipper (rsyslog) needs workload.logging",
        ),
        (
            "shared-gossip",
            "consul.encryption=on",
            "neighbour.pool (shared) needs consul.encryption off",
        ),
        (
            "shared-gossip",
            "neighbour.pods=0",
            "expected.neighbour (poisoned) needs a neighbour: neighbour.pods is 0",
        ),
    ],
)
def test_an_invalid_override_gets_a_specific_message(name: str, change: str, said: str) -> None:
    assert said in refusal(EXPERIMENTS[name].read_text(), change)


@pytest.mark.parametrize(
    ("first", "second", "conflicts"),
    [
        ("pause-broker", "flap-broker", True),
        ("flap-broker", "stop-broker", True),
        ("stop-node", "stress-node, freeze_kubelet: true", True),
        ("pause-broker", "partition-broker", False),
        ("stress-node", "kill-agents", False),
    ],
)
def test_faults_that_stop_the_same_program_may_not_overlap(
    first: str, second: str, conflicts: bool
) -> None:
    def load(at_s: int) -> None:
        load_experiment(
            "baseline",
            [
                "outage_s=60",
                f"faults=[{{fault: {first}, heal_at_s: 30}}, {{fault: {second}, inject_at_s: {at_s}}}]",
            ],
        )

    load(30)
    with pytest.raises(Refused, match="would undo each other") if conflicts else nullcontext():
        load(10)


def test_component_is_found_beside_its_experiment_unless_it_comes_from_set(tmp_path: Path) -> None:
    (tmp_path / "small-logger").mkdir()
    file = tmp_path / "beside.yaml"
    file.write_text(
        "{name: a, title: b, hypothesis: c, components: [small-logger, elsewhere], expected: {verdict: held}}"
    )
    assert load_experiment(str(file)).components == [str(tmp_path / "small-logger"), "elsewhere"]
    assert load_experiment(str(file), ["components=[small-logger]"]).components == ["small-logger"]
