"""Every field is listed with its type, range and choices."""

import pytest

from lab.experiments.experiment import Experiment
from lab.experiments.fields import all_fields, fault_fields, schema_text
from lab.experiments.load import SCHEMA_PATH, load_experiment
from lab.faults.table import FAULTS


def test_every_field_of_an_experiment_is_listed_once() -> None:
    listed = [field.path for field in all_fields()]
    assert len(listed) == len(set(listed))
    assert {path.split(".")[0] for path in listed} == set(Experiment.model_fields)
    assert {"workload.pods", "shape.cap_multiple", "expected.links"} <= set(listed)


@pytest.mark.parametrize("name", sorted(FAULTS))
def test_every_setting_of_every_fault_is_listed(name: str) -> None:
    assert {field.path.rpartition(".")[2] for field in fault_fields(name)} == set(
        FAULTS[name].model_fields
    )


def test_documented_defaults_are_the_real_defaults() -> None:
    plain = Experiment.model_validate(
        {"name": "x", "title": "x", "hypothesis": "x", "expected": {"verdict": "held"}}
    )
    given = [
        f"{field.path}={field.default}"
        for field in all_fields()
        if field.default and field.path != "expected.links"
    ]
    assert load_experiment("baseline", given).model_dump(
        exclude={"name", "title", "hypothesis"}
    ) == plain.model_dump(exclude={"name", "title", "hypothesis"})


def test_the_published_schema_is_the_one_of_the_code() -> None:
    assert SCHEMA_PATH.read_text() == schema_text(), (
        f"write it again: lab experiments schema > {SCHEMA_PATH}"
    )
