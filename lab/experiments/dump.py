"""Writes experiments as YAML.

`copy_with_overrides` makes a new file from an existing experiment, and keeps its comments.
`yaml_with_defaults` shows an experiment with every default filled in. Both texts begin with a
comment that points editors to the schema.
"""

import io
import os
import re
import shlex
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from ruamel.yaml import YAML
from ruamel.yaml.comments import CommentedMap

from lab.core.errors import Command, Refused
from lab.core.paths import project
from lab.experiments.experiment import Experiment
from lab.experiments.load import SCHEMA_PATH, ExperimentSource, read_source, validate_experiment
from lab.experiments.locations import Location
from lab.experiments.model import NAME_PATTERN
from lab.experiments.overrides import apply_overrides
from lab.experiments.yaml_source import scalars_as_text_parser

SCHEMA_COMMENT = "# yaml-language-server: $schema="
"""The start of a first line that tells an editor's YAML language server which schema to use."""
YAML_LINE_WIDTH = 120

_AFTER_VALUE = 2
"""ruamel.yaml keeps a list of comments for each key. The one after the value has this index."""


def copy_with_overrides(
    target: Path, base: str | ExperimentSource, overrides: Sequence[str]
) -> str:
    """Return the text of a new experiment: a copy of `base` with a new name and the overrides.

    Args:
        target: the path of the new file, after which the experiment is named.
        base: an existing experiment, or its name or path.
        overrides: `a.b=value`, as for a run.

    Raises:
        Refused: `base` does not exist, or the result is not a valid experiment.
    """
    source = read_source(base) if isinstance(base, str) else base
    tree = source.parse_tree()

    tree["name"] = experiment_name_for(target)
    changed = apply_overrides(tree, overrides).changed
    validate_experiment(tree, changed, source.name)

    # The comment on a changed line explains the old value.
    for location in changed:
        _remove_line_comment(tree, location)

    # The base's own path to the schema need not be valid from the new file's folder.
    text = _to_yaml(tree, scalars_as_text_parser())
    if text.startswith(SCHEMA_COMMENT):
        _, text = text.split("\n", 1)
    return f"{SCHEMA_COMMENT}{schema_path_for(target)}\n{text}"


def _remove_line_comment(tree: CommentedMap, location: Location) -> None:
    *parent_keys, field = location
    group: Any = tree
    try:
        for key in parent_keys:
            group = group[key]
    except (LookupError, TypeError):
        return  # A later override has replaced the list or group that had this field.
    if not isinstance(group, CommentedMap) or field not in group.ca.items:
        return

    # The parser keeps this comment in one piece with those on the lines below, which must stay.
    comment = group.ca.items[field][_AFTER_VALUE]
    if comment:
        _, _, later_lines = comment.value.partition("\n")
        comment.value = "\n" + later_lines


def experiment_name_for(target: Path) -> str:
    """Return the name of the experiment in this file, such as `my-test` for `My Test.yaml`.

    Raises:
        Refused: the file's name does not begin with a letter, or is too long.
    """
    name = re.sub(r"[^a-z0-9]+", "-", target.stem.casefold()).strip("-")
    if re.match(NAME_PATTERN, name):
        return name

    valid_path = shlex.quote(str(target.with_name("mine.yaml")))
    raise Refused(
        f"write the experiment {target}",
        "an experiment is named after its file; "
        "the name must begin with a letter a to z and have at most 41 characters",
        Command(f"lab experiments new {valid_path}"),
    )


def write_new_file(target: Path, text: str) -> None:
    """Write a new file. An existing file is never overwritten.

    Raises:
        Refused: the file exists, or cannot be written.
    """
    what = f"write the experiment {target}"
    try:
        target.touch(exist_ok=False)
        try:
            target.write_text(text, encoding="utf-8")
        except BaseException:
            target.unlink()  # An incomplete file would block the next try.
            raise
    except FileExistsError as error:
        advice = "choose another name; the lab never overwrites an experiment"
        raise Refused(what, "the file exists", advice) from error
    except OSError as error:
        cause = error.strerror or str(error)
        raise Refused(what, cause, "choose a folder that you can write to") from error


def yaml_with_defaults(experiment: Experiment) -> str:
    """Return YAML with every default filled in, which runs from any folder of this machine."""
    text = _to_yaml(experiment.model_dump(mode="json"), YAML())
    return f"{SCHEMA_COMMENT}{SCHEMA_PATH}\n{text}"


def schema_path_for(target: Path) -> str:
    """Return the path by which an editor finds the schema from the file `target`."""
    file = target.resolve()
    if file.is_relative_to(project()):
        # A relative path still works after the checkout was moved.
        return os.path.relpath(SCHEMA_PATH, file.parent)
    return str(SCHEMA_PATH)


def _to_yaml(tree: object, yaml: YAML) -> str:
    yaml.width = YAML_LINE_WIDTH
    yaml.indent(mapping=2, sequence=4, offset=2)

    output = io.StringIO()
    yaml.dump(tree, output)
    return output.getvalue()
