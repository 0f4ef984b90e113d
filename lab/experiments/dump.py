"""Writes experiment files: a new one based on an existing one, and a resolved one with every default filled in."""

import io
import os
import re
import shlex
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from ruamel.yaml import YAML
from ruamel.yaml.comments import CommentedMap

from lab.core.errors import Refused
from lab.core.paths import project
from lab.experiments.experiment import NAME_PATTERN, Experiment
from lab.experiments.fields import Location
from lab.experiments.load import SCHEMA_PATH, ExperimentSource, apply_overrides, read_source, validate_experiment
from lab.experiments.yaml_source import scalars_as_text_parser

SCHEMA_COMMENT = "# yaml-language-server: $schema="
"""This first line tells an editor's YAML language server which schema to use."""
YAML_LINE_WIDTH = 120


def copy_with_overrides(target: Path, base: str | ExperimentSource, overrides: Sequence[str]) -> str:
    """Return the text of a new experiment at `target`: a copy of `base` with the new name and the overrides. A changed line loses its
    comment, which explains the old value.

    Args:
        target: path of the new file; the experiment is named after it (`experiment_name_for`).
        base: an existing experiment, or its name or path.
        overrides: `a.b=value`, as for a run.

    Raises:
        Refused: `base` does not exist, or the result is not a valid experiment.
    """
    source = read_source(base) if isinstance(base, str) else base
    tree = source.parse_tree()
    tree["name"] = experiment_name_for(target)
    changed = apply_overrides(tree, overrides)
    validate_experiment(tree, changed, source.name)
    for location in changed:
        _remove_line_comment(tree, location)
    text = _to_yaml(tree, scalars_as_text_parser())
    body = text.split("\n", 1)[1] if text.startswith(SCHEMA_COMMENT) else text
    return f"{SCHEMA_COMMENT}{schema_path_for(target)}\n{body}"


def _remove_line_comment(tree: Any, location: Location) -> None:
    """Remove the comment at the end of this line; the parser keeps it in one piece with the comments on the lines below."""
    *parents, key = location
    for parent in parents:
        tree = tree[parent]
    if isinstance(tree, CommentedMap) and (comment := tree.ca.items.get(key, [None] * 3)[2]):
        comment.value = "\n" + comment.value.partition("\n")[2]


def experiment_name_for(target: Path) -> str:
    """Return the experiment's name: its file's name, with hyphens for characters that a name cannot have.

    Raises:
        Refused: the file name has no letter to begin with.
    """
    name = re.sub(r"[^a-z0-9]+", "-", target.stem.casefold()).strip("-")
    if re.match(NAME_PATTERN, name):
        return name
    what = "an experiment is named after its file; the name must begin with a letter a to z and have at most 41 characters"
    raise Refused(f"write the experiment {target}", what, f"lab experiments new {shlex.quote(str(target.with_name('mine.yaml')))}")


def write_new_file(target: Path, text: str) -> None:
    """Write a new file. An existing file is never overwritten.

    Raises:
        Refused: it exists, or cannot be written.
    """
    try:
        with target.open("x", encoding="utf-8") as file:
            file.write(text)
    except FileExistsError as error:
        raise Refused(
            f"write the experiment {target}", "the file exists", "choose another name; the lab never overwrites an experiment"
        ) from error
    except OSError as error:
        raise Refused(f"write the experiment {target}", error.strerror or str(error), "choose a folder that you can write to") from error


def yaml_with_defaults(experiment: Experiment) -> str:
    """Return the experiment with every default filled in, as YAML that can be run again from any folder of this machine."""
    return f"{SCHEMA_COMMENT}{SCHEMA_PATH}\n{_to_yaml(experiment.model_dump(mode='json'), YAML())}"


def schema_path_for(target: Path) -> str:
    """Return the path from `target` to the schema, for editors: relative within the checkout, which may be moved; otherwise absolute."""
    if target.resolve().is_relative_to(project()):
        return os.path.relpath(SCHEMA_PATH, target.resolve().parent)
    return str(SCHEMA_PATH)


def _to_yaml(tree: object, yaml: YAML) -> str:
    yaml.width = YAML_LINE_WIDTH
    yaml.indent(mapping=2, sequence=4, offset=2)
    out = io.StringIO()
    yaml.dump(tree, out)
    return out.getvalue()
