"""Writes experiments as YAML.

`extending_file` makes a short file that extends an existing experiment. `yaml_with_defaults` shows
an experiment with every default filled in. Both texts begin with a comment that points editors to
the schema.
"""

import io
import os
import re
import shlex
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from ruamel.yaml import YAML

from lab.core.errors import Command, Refused
from lab.core.paths import expand_user, project
from lab.experiments.experiment import Experiment
from lab.experiments.fields import all_fields
from lab.experiments.load import (
    SCHEMA_PATH,
    STANDARD_INPUT,
    ExperimentSource,
    is_builtin,
    load_experiment,
    name_from_path,
)
from lab.experiments.model import NAME_PATTERN
from lab.experiments.overrides import parse_override
from lab.experiments.yaml_source import scalars_as_text_parser

SCHEMA_COMMENT = "# yaml-language-server: $schema="
"""The start of a first line that tells an editor's YAML language server which schema to use."""
YAML_LINE_WIDTH = 120

_ADAPTABLE_COMMENT = "# The lab may change these values. To keep one, take it off the list."


def extending_file(target: Path, base: ExperimentSource, overrides: Sequence[str]) -> str:
    """Return the text of a new file at `target` that extends `base` with the overrides.

    Raises:
        Refused: the result is not a valid experiment.
    """
    overrides = [f"name={experiment_name_for(target)}", *overrides]
    experiment = load_experiment(base, overrides)
    if base.name == STANDARD_INPUT:  # There is no file to extend.
        return yaml_with_defaults(experiment)

    inherited = base.draft().fields
    wanted = base.draft(overrides).fields
    # A file that writes the verdict inherits nothing else of `expected`.
    has_own_verdict = experiment.is_set_by_option("expected.verdict")

    fields: dict[str, Any] = {"extends": _parent_name(base.name, target)}
    for field in all_fields():
        *groups, name = field.path.split(".")
        if experiment.is_set_by_option(field.path) or (has_own_verdict and groups == ["expected"]):
            if name in _group(wanted, groups):
                _group(fields, groups)[name] = _group(wanted, groups)[name]
            elif name in _group(inherited, groups):  # An override has replaced the whole group.
                default = parse_override(f"{field.path}={field.default}")
                _group(fields, groups)[name] = default.value

    text = _to_yaml(fields, scalars_as_text_parser())
    hint = f"# Add what differs. To see all: lab experiments show {shlex.quote(target.name)}"
    return f"{SCHEMA_COMMENT}{schema_path_for(target)}\n{text}{hint}\n"


def _group(fields: dict[str, Any], names: Sequence[str]) -> dict[str, Any]:
    """Return the group at this path, and create it if it is missing."""
    for name in names:
        if not isinstance(fields.get(name), dict):
            fields[name] = {}
        fields = fields[name]
    return fields


def _parent_name(base: str, target: Path) -> str:
    """Return how the file `target` names its parent: a path counts from that file's folder."""
    if is_builtin(base):
        return base
    path = os.path.relpath(expand_user(base).resolve(), target.resolve().parent)
    return f"./{path}" if is_builtin(path) else path


def experiment_name_for(target: Path) -> str:
    """Return the name of the experiment in this file, such as `my-test` for `My Test.yaml`.

    Raises:
        Refused: the file's name does not begin with a letter, or is too long.
    """
    name = name_from_path(target)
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
    text = text.replace("\nadaptable:\n", f"\n{_ADAPTABLE_COMMENT}\nadaptable:\n")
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
