"""A new experiment file extends an existing one, with a schema that editors find."""

import json
from pathlib import Path

import jsonschema
import pytest
from ruamel.yaml import YAML

from lab.core.paths import project
from lab.experiments.dump import (
    SCHEMA_COMMENT,
    extending_file,
    schema_path_for,
    write_new_file,
)
from lab.experiments.load import (
    EXPERIMENTS,
    SCHEMA_PATH,
    STANDARD_INPUT,
    ExperimentSource,
    load_experiment,
    read_source,
)


@pytest.mark.slow
@pytest.mark.parametrize("base", sorted(EXPERIMENTS))
def test_a_new_file_equals_its_base_and_both_match_the_schema(tmp_path: Path, base: str) -> None:
    mine = tmp_path / "mine.yaml"
    write_new_file(mine, extending_file(mine, read_source(base), []))
    found, known = load_experiment(str(mine)), load_experiment(base)
    assert (found.name, known.name) == ("mine", base)
    assert mine.read_text().startswith(f"{SCHEMA_COMMENT}{SCHEMA_PATH}\n")
    assert EXPERIMENTS[base].read_text().startswith(f"{SCHEMA_COMMENT}../{SCHEMA_PATH.name}\n")
    validator = jsonschema.Draft202012Validator(json.loads(SCHEMA_PATH.read_text()))
    for file in (mine, EXPERIMENTS[base]):
        validator.validate(YAML(typ="safe").load(file))
    assert found.model_dump(exclude={"name"}) == known.model_dump(exclude={"name"})


def test_the_schema_path_is_relative_within_the_checkout() -> None:
    assert schema_path_for(project() / "mine.yaml") == "lab/experiments/experiment.schema.json"
    assert schema_path_for(project() / "lab" / "experiments" / "x.yaml") == "experiment.schema.json"


def test_a_new_file_has_only_what_differs(tmp_path: Path) -> None:
    text = extending_file(tmp_path / "calm.yaml", read_source("cascade"), ["shape.cap_multiple=4"])
    assert YAML().load(text) == {"extends": "cascade", "name": "calm", "shape": {"cap_multiple": 4}}


def test_a_new_file_has_the_values_as_they_were_typed(tmp_path: Path) -> None:
    overrides = ["recovery_s=5m", "workload.deployment=./chart"]
    text = extending_file(tmp_path / "mine.yaml", read_source("cascade"), overrides)
    assert "recovery_s: 5m\nworkload:\n  deployment:\n    path: ./chart\n#" in text


@pytest.mark.parametrize(
    ("parent", "name"), [("team.yaml", "../team.yaml"), ("me/domino", "./domino")]
)
def test_a_new_file_names_its_parent_from_its_own_folder(tmp_path: Path, parent, name) -> None:
    (tmp_path / "me").mkdir()
    (tmp_path / parent).write_text("extends: baseline")
    text = extending_file(tmp_path / "me/mine.yaml", read_source(str(tmp_path / parent)), [])
    assert YAML().load(text)["extends"] == name


def test_a_new_file_from_a_pipe_is_complete(tmp_path: Path) -> None:
    piped = ExperimentSource(STANDARD_INPUT, "extends: cascade\nseed: 3")
    fields = YAML().load(extending_file(tmp_path / "mine.yaml", piped, []))
    assert ("extends" in fields, fields["seed"], fields["workload"]["pods"]) == (False, 3, 10)
