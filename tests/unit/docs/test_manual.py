"""Checks the manual's size, and the examples that are more than a command."""

import shlex

from pages import blocks

from lab.core.paths import project
from lab.experiments.load import load_experiment

MANUAL_BYTES_MAX = 64_000
DOCS = project() / "docs"


def test_the_manual_without_the_reference_is_under_64_kb() -> None:
    sizes = {page.name: page.stat().st_size for page in (project() / "README.md", *DOCS.glob("*.md"))}
    assert sum(sizes.values()) < MANUAL_BYTES_MAX, sizes


def test_the_ci_recipe_requires_a_collapse_before_it_tests_the_fix() -> None:
    (workflow,) = (block for block in blocks(DOCS / "ci.md") if block.language == "yaml")
    runs = [shlex.split(command) for command in workflow.commands if command.startswith("lab run")]
    without, fixed = (load_experiment(run[2], [run[at + 1] for at, word in enumerate(run) if word == "--set"]) for run in runs)
    assert (without.expected.verdict, without.components) == ("deviated", [])
    assert (fixed.expected.verdict, len(fixed.components)) == ("held", 1)
    differences = {"expected", "components"}
    assert without.model_dump(exclude=differences) == fixed.model_dump(exclude=differences)
