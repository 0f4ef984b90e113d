"""Tests `lab experiments`, and a user's own experiment in every command that takes one."""

import json
import subprocess
from pathlib import Path

import pytest

from lab.core.paths import project
from lab.experiments.experiment import Experiment
from lab.experiments.load import EXPERIMENTS, load_experiment
from tests.support.command_line import Lab


def test_the_list_names_each_experiment_what_it_must_show_and_how_long_it_takes(lab: Lab) -> None:
    rows = {row["name"]: row for row in json.loads(lab("experiments", "list", "--json").text)}
    text = lab("experiments").text.partition("Next:")[0]
    assert [line.split()[0] for line in text.splitlines()[1:]] == list(rows) == list(EXPERIMENTS)
    simulated = {line.split()[0] for line in text.splitlines() if "kind or sim" in line}
    assert simulated == {name for name, row in rows.items() if row["simulated"]}
    assert simulated & {"cascade", "domino", "log-loss", "partition"} == {"cascade", "domino"}
    whole = " ".join(lab("experiments", "list", "--verbose").text.split())
    assert (
        f"{rows['baseline']['lasts_s']:.0f} {rows['baseline']['title']}; links that fire: none"
        in whole
    )
    assert rows["flapping"]["lasts_s"] == 440


def test_the_output_of_show_is_a_valid_experiment(lab: Lab) -> None:
    shown = lab("experiments", "show", "cascade", "--set", "workload.pods=9")
    Path("kept.yaml").write_text(shown.text)
    assert load_experiment("./kept.yaml") == load_experiment("cascade", ["workload.pods=9"])
    as_json = lab("experiments", "show", "cascade", "--set", "workload.pods=9", "--json")
    assert Experiment.model_validate_json(as_json.text) == load_experiment("./kept.yaml")


@pytest.mark.slow
def test_a_new_experiment_validates_and_passes_a_dry_run(lab: Lab) -> None:
    born = lab(
        "experiments", "new", "My Test (2).yml", "--from", "flapping", "--set", "workload.pods=3"
    )
    assert (born.code, born.text.strip()) == (
        0,
        "wrote My Test (2).yml; run it with: lab run './My Test (2).yml'",
    )
    assert "never overwrites" in lab("experiments", "new", "My Test (2).yml").text
    assert (
        "valid (my-test-2, 1 fault, 440 s, links that fire: 0, 1"
        in lab("experiments", "validate", "My Test (2).yml").text
    )
    assert '"count": 3' in lab("run", "./My Test (2).yml", "--dry-run", "--verbose").text


def test_validate_names_all_that_is_wrong_in_each_file_and_ends_with_2(lab: Lab) -> None:
    good = EXPERIMENTS["cascade"].read_text()
    Path("a.yaml").write_text(good.replace("pods: 10", "pods: many"))
    Path("b.yaml").write_text(good)
    Path("c.yaml").write_text(good.replace("verdict: deviated", "verdict: broken"))
    answer = lab("experiments", "validate", "a.yaml", "b.yaml", "c.yaml")
    assert answer.code == 2
    assert "workload.pods is many; allowed: a whole number, 1 to 5000" in answer.text
    assert "b.yaml: valid (cascade" in answer.text
    assert "expected.verdict is broken; allowed: held or deviated" in answer.text


def test_every_field_is_listed_with_what_is_allowed(lab: Lab) -> None:
    rows = {row["field"]: row for row in json.loads(lab("experiments", "fields", "--json").text)}
    assert rows["workload.pods"]["allowed"] == "a whole number, 1 to 5000"
    assert {"faults.N.loss_ratio", "seed", "expected.links"} <= set(rows)
    text = lab("experiments", "fields", "--verbose").text
    assert {line.split()[0] for line in text.splitlines()} >= set(rows), "no name is cut"
    assert "^[a-z][a-z0-9-]{0,40}$" in text


def test_make_takes_the_path_of_an_experiment_that_holds_spaces() -> None:
    shown = "LAB=printf '%s|'"
    words = [
        "make",
        "--no-print-directory",
        "-C",
        str(project()),
        "-o",
        ".venv/.runtime",
        "sim",
        shown,
        "EXPERIMENT=my  file.yaml",
    ]
    ran = subprocess.run(words, capture_output=True, text=True, timeout=60, check=True)
    assert ran.stdout == "run|my  file.yaml|--world|sim|"


@pytest.mark.slow
def test_each_line_of_a_title_is_a_comment_in_a_dry_run(lab: Lab) -> None:
    assert (
        "# cascade: Kafka away\n# echo this\n"
        in lab("run", "cascade", "--dry-run", "--set", "title=Kafka away\necho this").text
    )
