"""A file inherits from the experiment that it extends, and what a user wrote stays."""

import json
from pathlib import Path

import jsonschema
import numpy as np
import pytest

from lab.backends.existing.adaptation import changes_for_existing_cluster
from lab.backends.requirements import check_for_existing_cluster
from lab.core.errors import Refused
from lab.experiments.dump import extending_file
from lab.experiments.experiment import Experiment
from lab.experiments.load import SCHEMA_PATH, ExperimentSource, load_experiment, read_source
from lab.experiments.locations import parse_location
from lab.sizing.corrections import Corrections

THIS_MACHINE = Corrections(
    {
        "workload.backlog_s": 1500,
        "outage_s": 89,
        "shape.cap_multiple": 2.05,
        "shape.consul_cap_multiple": 1.9,
        "workload.pods": 15,
        "workload.requests_per_s": 6,
        "workload.watches": 77,
    }
)


@pytest.fixture
def write(tmp_path):
    def write(name, text):
        file = tmp_path / name
        file.parent.mkdir(exist_ok=True)
        file.write_text(text)
        return str(file)

    return write


def variant(text, *overrides):
    return load_experiment(ExperimentSource("mine.yaml", f"extends: cascade\n{text}"), overrides)


def refusal(source, *overrides):
    with pytest.raises(Refused) as caught:
        load_experiment(source, overrides)
    return caught.value


def test_groups_are_merged_and_the_name_is_that_of_the_file():
    mine = variant("workload:\n  shipper: rsyslog\nshape:\n")
    assert mine == load_experiment("cascade", ["name=mine", "workload.shipper=rsyslog"])


def test_a_list_replaces_the_inherited_one():
    assert variant("hypothesis_links: [3]").hypothesis_links == [3]


def test_another_verdict_does_not_inherit_the_expected_links():
    assert variant("expected: {verdict: held}").expected.links == []
    assert variant("expected: {links: [0]}").expected.verdict == "deviated"


def test_the_stored_experiment_needs_no_parent(write):
    parent = write("parent.yaml", "extends: cascade\nseed: 5")
    child = load_experiment(write("child.yaml", "extends: parent.yaml\nsteady_s: 1m"))
    stored = write("experiment.json", child.model_dump_json())
    Path(parent).unlink()
    assert (child.seed, child.steady_s) == (5, 60)
    assert load_experiment(stored) == child


def test_a_source_keeps_the_parent_that_it_has_read(write):
    write("parent.yaml", "extends: cascade\nseed: 5")
    source = read_source(write("child.yaml", "extends: parent.yaml"))
    load_experiment(source)
    write("parent.yaml", "extends: cascade\nseed: 6")
    assert load_experiment(source).seed == 5


def test_each_files_paths_count_from_its_own_folder(write):
    component = Path(write("team/fix", "")).with_name("fix")
    write("team/platform.yaml", "extends: cascade\ncomponents: [fix]")
    mine = load_experiment(write("me/mine.yaml", "extends: ../team/platform.yaml"))
    assert Path(mine.components[0]).resolve() == component


def test_a_file_with_the_name_of_a_builtin_extends_the_builtin(write):
    assert load_experiment(write("cascade.yaml", "extends: cascade")) == load_experiment("cascade")


def test_a_circle_is_refused_with_its_files(write):
    first = write("a.yaml", "extends: b.yaml")
    second = write("b.yaml", "seed: 1\nextends: ./a.yaml")
    circle = f"{first} extends {second} extends {first}"
    assert refusal(first).cause == f"line 2 of {second}: the files form a circle: {circle}"


def test_a_long_chain_is_refused(write):
    files = [write(f"f{number}.yaml", f"extends: f{number + 1}.yaml") for number in range(30)]
    assert "more than 20 parents" in refusal(files[0]).cause


@pytest.mark.parametrize(
    ("text", "cause", "advice"),
    [
        ("seed: 1\nextends: cascad", "line 2: extends cascad: no experiment", "mean cascade?"),
        ("extends: [cascade, baseline]", "line 1: extends must be the name", "extends: cascade"),
        ("extends:", "line 1: extends must be the name", "extends: cascade"),
        ("extends: .", "it is a folder", "choose a file"),
        ("extends: cascade\nworkload:\n  pods: 0", "line 3: workload.pods is 0", "correct"),
        ("extends: cascade\nworkload: 3", "line 2: workload is 3", "correct"),
        ("extends: cascade\nadaptable:\n- outage_s\n- seed", "line 4: adaptable.1 is seed", ""),
        ("extend: cascade", "did you mean extends?", "correct"),
    ],
)
def test_a_mistake_is_refused_with_its_line(write, text, cause, advice):
    error = refusal(write("mine.yaml", text))
    assert cause in error.cause
    assert advice in error.next_step


def test_a_mistake_in_a_parent_names_the_parent(write):
    parent = write("parent.yaml", "extends: cascade\n\nseed: many")
    cause = refusal(write("mine.yaml", "extends: parent.yaml")).cause
    assert cause.startswith(f"line 3 of {parent}: seed is many")


@pytest.mark.parametrize("backlog_s", [600, 601])
def test_a_written_backlog_stays_even_if_it_equals_the_inherited_one(backlog_s):
    mine = THIS_MACHINE.apply(variant(f"workload: {{backlog_s: {backlog_s}}}"))
    assert (mine.workload.backlog_s, mine.outage_s, mine.shape.cap_multiple) == (
        backlog_s,
        60,
        2.05,
    )


def test_an_inherited_backlog_adapts_also_beside_another_fault():
    mine = THIS_MACHINE.apply(variant("faults: [{fault: pause-broker}, {fault: kill-shipper}]"))
    assert (mine.workload.backlog_s, mine.faults[0].heal_at_s) == (1500, 89)


def test_a_written_time_at_kafkas_return_moves_only_if_the_user_allows_it():
    limit = "limits: [{name: ready, series: nodes_not_ready, max: 0, from_s: 60}]"
    mine = variant(limit)
    assert THIS_MACHINE.apply(mine).limits[0].from_s == 60

    (notice,) = mine.notices
    allowed = variant(limit, "adaptable=" + notice.partition("set adaptable to ")[2])
    assert (THIS_MACHINE.apply(allowed).limits[0].from_s, allowed.notices) == (89, ())


def test_a_full_copy_adapts_only_with_the_list():
    fields = load_experiment("cascade").model_dump(mode="json")
    adaptable = fields.pop("adaptable")
    copy = ExperimentSource("copy.json", json.dumps(fields))
    assert THIS_MACHINE.apply(load_experiment(copy)) == load_experiment(copy)

    with_list = load_experiment(copy, [f"adaptable={adaptable}"])
    assert THIS_MACHINE.apply(with_list) == THIS_MACHINE.apply(load_experiment("cascade"))


@pytest.mark.parametrize("members", [41000, 41001])
def test_an_existing_cluster_refuses_a_written_stand_in_with_its_line(members):
    source = ExperimentSource("mine.yaml", f"extends: cascade\nrest_of_pool:\n  members: {members}")
    with pytest.raises(Refused, match=r"line 3: rest_of_pool\.members"):
        check_for_existing_cluster(
            load_experiment(source, changes_for_existing_cluster(source, []))
        )


def test_the_schema_needs_the_required_fields_only_without_a_parent():
    validator = jsonschema.Draft202012Validator(json.loads(SCHEMA_PATH.read_text()))
    complete = {"name": "a", "title": "a", "hypothesis": "a", "expected": {"verdict": "held"}}
    assert validator.is_valid({"extends": "cascade", "expected": {"links": [1]}})
    assert validator.is_valid(complete)
    assert not validator.is_valid({**complete, "expected": {"links": [1]}})
    assert not validator.is_valid({"name": "a", "title": "a", "hypothesis": "a"})


# The first value of each field equals that of cascade, which must make no difference.
VALUES = {
    "outage_s": [60, 45, 120],
    "flood_s": [60, 10],
    "workload.backlog_s": [600, 601, 0],
    "workload.pods": [10, 30],
    "workload.requests_per_s": [4, 12],
    "workload.watches": [0, 500],
    "shape.cap_multiple": [2.4, 4],
    "shape.consul_cap_multiple": [3, 0],
    "kubernetes.max_skew": [3, 1],
    "rest_of_pool.members": [41000, 0],
    "expected.verdict": ["deviated", "held"],
    "expected.links": [[0, 1, 2, 3, 4, 5, 6, 7, 8, 9], [3], []],
}
OPTION_VALUES = VALUES | {
    "faults": [[{"fault": "pause-broker"}], [{"fault": "stop-broker", "inject_at_s": 5}]],
    "faults.0.heal_at_s": [60, 40],
    "kubernetes": [{}, {"toleration_s": 20}],
    "limits": [[{"name": "a", "series": "nodes_not_ready", "max": 0, "from_s": 60}]],
}


def draw(rng, values):
    paths = rng.permutation(list(values))[: rng.integers(5)].tolist()
    return {path: values[path][rng.integers(len(values[path]))] for path in paths}


def as_file(parent, values):
    fields = {"extends": parent}
    for path, value in values.items():
        group, _, name = path.rpartition(".")
        (fields.setdefault(group, {}) if group else fields)[name] = value
    return json.dumps(fields)


def value_at(fields, path):
    for key in parse_location(path):
        fields = fields[key] if isinstance(key, int) else getattr(fields, key)
    return fields


def outcomes(source, overrides):
    """Return the experiment as loaded, on this machine and on an existing cluster."""
    try:
        loaded = load_experiment(source, overrides)
        on_cluster = load_experiment(source, changes_for_existing_cluster(source, overrides))
    except Refused:
        return []
    return [loaded, THIS_MACHINE.apply(loaded), on_cluster]


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(4))
def test_the_order_of_the_options_changes_nothing_and_a_written_value_is_never_changed(write, seed):
    rng = np.random.default_rng(seed)
    valid = 0
    for _ in range(12):
        in_file, in_options = draw(rng, VALUES), draw(rng, OPTION_VALUES)
        parent = str(rng.choice(["cascade", "cascade", "rehearsal", "log-burst", "domino"]))
        source = ExperimentSource("mine.yaml", as_file(parent, in_file))
        overrides = [f"{path}={json.dumps(value)}" for path, value in in_options.items()]

        experiments = outcomes(source, overrides)
        assert outcomes(source, overrides[::-1]) == experiments, (source, overrides)
        valid += bool(experiments)

        # An option replaces the file's value, also by setting the whole group.
        written = {
            path: value for path, value in in_file.items() if path.split(".")[0] not in in_options
        }
        written |= {path: value for path, value in in_options.items() if path in VALUES}
        if "faults.0.heal_at_s" in in_options:
            written["faults.0.heal_at_s"] = in_options["faults.0.heal_at_s"]
        if "limits" in in_options:
            written["limits.0.from_s"] = 60
        for experiment in experiments:
            assert {path: value_at(experiment, path) for path in written} == written, overrides
    assert valid >= 6


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(2))
def test_a_new_file_means_what_its_options_mean(tmp_path, seed):
    rng = np.random.default_rng(seed)
    target = tmp_path / "mine.yaml"
    for _ in range(10):
        overrides = [f"{path}={json.dumps(v)}" for path, v in draw(rng, OPTION_VALUES).items()]
        if wanted := outcomes(read_source("cascade"), ["name=mine", *overrides]):
            text = extending_file(target, read_source("cascade"), overrides)
            found = load_experiment(ExperimentSource(str(target), text))
            assert values_of(found) == values_of(wanted[0]), overrides


def values_of(experiment: Experiment):
    return experiment.model_dump(exclude={"adaptable"})
