"""A new experiment file is a copy of an existing one, with a schema that editors find."""

import json
import re
from pathlib import Path

import jsonschema
import pytest
from ruamel.yaml import YAML

from lab.core.paths import project
from lab.experiments.dump import (
    SCHEMA_COMMENT,
    copy_with_overrides,
    schema_path_for,
    write_new_file,
)
from lab.experiments.load import EXPERIMENTS, SCHEMA_PATH, load_experiment


@pytest.mark.slow
@pytest.mark.parametrize("base", sorted(EXPERIMENTS))
def test_a_draft_copies_its_base_with_comments_and_matches_the_schema(
    tmp_path: Path, base: str
) -> None:
    mine = tmp_path / "mine.yaml"
    write_new_file(mine, copy_with_overrides(mine, base, []))
    found, known = load_experiment(str(mine)), load_experiment(base)
    assert (found.name, known.name) == ("mine", base)
    assert mine.read_text().startswith(f"{SCHEMA_COMMENT}{SCHEMA_PATH}\n")
    assert EXPERIMENTS[base].read_text().startswith(f"{SCHEMA_COMMENT}../{SCHEMA_PATH.name}\n")
    jsonschema.Draft202012Validator(json.loads(SCHEMA_PATH.read_text())).validate(
        YAML(typ="safe").load(mine)
    )
    assert found.model_dump(exclude={"name"}) == known.model_dump(exclude={"name"})
    comments = [
        line.split("# ", 1)[1]
        for line in EXPERIMENTS[base].read_text().splitlines()[1:]
        if "# " in line
    ]
    assert [comment for comment in comments if comment not in mine.read_text()] == []


def test_the_schema_path_is_relative_within_the_checkout() -> None:
    assert schema_path_for(project() / "mine.yaml") == "lab/experiments/experiment.schema.json"
    assert schema_path_for(project() / "lab" / "experiments" / "x.yaml") == "experiment.schema.json"


def test_a_changed_line_loses_the_comment_that_explains_its_old_value(tmp_path: Path) -> None:
    lines = copy_with_overrides(
        tmp_path / "mine.yaml", "cascade", ["workload.backlog_s=0", "seed=3", "faults=[]"]
    ).splitlines()
    assert "  backlog_s: 0" in lines
    assert not re.search(
        "#.*7,000",
        copy_with_overrides(
            tmp_path / "mine.yaml", "log-burst", ["workload.flood_lines_per_s=14000"]
        ),
    )
    assert lines[lines.index("seed: 3") + 2].endswith(
        "lab run baseline"
    )  # the comment on the next line stays
    assert any(line.startswith("  drain_s: 90  ") and "# This still" in line for line in lines)


def test_a_later_override_may_remove_a_changed_field(tmp_path: Path) -> None:
    # The first override also moves faults.0.heal_at_s.
    text = copy_with_overrides(tmp_path / "mine.yaml", "cascade", ["outage_s=90", "faults=[]"])
    assert "outage_s: 90" in text.splitlines()
    assert "pause-broker" not in text
