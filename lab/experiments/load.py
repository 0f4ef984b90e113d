"""Loads an experiment by name, by path or from standard input. Errors name the line, the field and the allowed values."""

import copy
import difflib
import functools
import os
import re
import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path
from typing import Any

from pydantic import ValidationError
from ruamel.yaml.comments import CommentedMap, CommentedSeq

from lab.core import paths
from lab.core.errors import Refused
from lab.core.paths import expand_user
from lab.experiments.coerce import coerce_to_field_types
from lab.experiments.dependents import BACKLOG, dependent_changes, ends_time_lapse, outage_needed_s
from lab.experiments.experiment import Experiment
from lab.experiments.explain import explain_errors
from lab.experiments.fault_times import short_fault_warnings
from lab.experiments.fields import Location, allowed_values_at, is_text_field
from lab.experiments.hypothesis import bypassed_fault_warnings, with_default_hypothesis
from lab.experiments.links import LINK_MODULES
from lab.experiments.time_lapse import real_time_notice
from lab.experiments.yaml_source import (
    FILE_BYTES_MAX,
    PARSER_ERRORS,
    decode_text,
    parse_fields,
    refuse_excessive_aliases,
    scalars_as_text_parser,
    to_plain_data,
)

PACKAGE_FOLDER = Path(__file__).resolve().parent
EXPERIMENTS = {path.stem: path for path in sorted((PACKAGE_FOLDER / "builtin").glob("*.yaml"))}
"""These experiments come with the lab."""
ALIASES = {"ordered-flood": "log-burst"}
"""These former names still work. An experiment keeps the name by which it was loaded, so its folders and stored sweeps still match."""

SCHEMA_PATH = PACKAGE_FOLDER / "experiment.schema.json"
"""This file is the published schema (`lab.experiments.fields.schema_text`)."""

FILE_EXTENSIONS = (".yaml", ".yml", ".json")
_DEPLOYMENT = ("workload", "deployment")
"""This group can also be written as a text, which stands for its field `path`."""


@dataclass(frozen=True, slots=True)
class ExperimentSource:
    """Holds the text of an experiment. It is read only once, because a pipe cannot be read again and a file may be edited in the meantime.

    Args:
        name: shown in messages.
        text: the complete text.
    """

    name: str
    text: str

    def parse_tree(self) -> CommentedMap:
        """Parse the text, keeping comments and line numbers.

        Raises:
            Refused: it is not YAML with fields.
        """
        what = f"read the experiment {self.name}"
        return copy.deepcopy(_parse_builtin(self.text, what)) if is_builtin(self.name) else parse_fields(self.text, what)


_parse_builtin = functools.cache(parse_fields)
"""A study loads its experiment for each variant and run, and a copy takes a third of the time of parsing."""


def load_experiment(source: str | ExperimentSource, overrides: Sequence[str] = ()) -> Experiment:
    """Load an experiment by name or path and apply each `a.b=value` of `overrides`.

    Raises:
        Refused: it does not exist, cannot be read or is not a valid experiment; the message lists every error.
    """
    written = read_source(source) if isinstance(source, str) else source
    tree = written.parse_tree()
    changed, dropped_backlog_s = _apply_overrides(tree, overrides)
    experiment = validate_experiment(tree, changed, written.name)
    if dropped_backlog_s:
        experiment = experiment.with_notice(real_time_notice(dropped_backlog_s, experiment.faults))
    for warning in short_fault_warnings(experiment.faults, experiment.outage_s, experiment.shape.node_grace_period_s):
        experiment = experiment.with_notice(warning)
    for warning in bypassed_fault_warnings(experiment):
        experiment = experiment.with_notice(warning)
    values = dict(_leaf_values(experiment.model_dump()))
    user_set = {path for path in values if any(path[: len(keys)] == keys[: len(path)] for keys in changed)}
    return experiment.with_user_set(".".join(map(str, path)) for path in user_set)


def is_builtin(name: str) -> bool:
    """Return whether this is the name, or a former name, of an experiment that comes with the lab."""
    return ALIASES.get(name, name) in EXPERIMENTS


def _leaf_values(value: object, path: Location = ()) -> Iterator[tuple[Location, object]]:
    """Yield each value of a dumped experiment with its location. A list of plain values counts as one value."""
    if isinstance(value, list) and value and isinstance(value[0], dict):
        value = dict(enumerate(value))
    if isinstance(value, dict):
        for key, child in value.items():
            yield from _leaf_values(child, (*path, key))
    else:
        yield path, value


def validate_experiment(tree: CommentedMap, changed: Mapping[Location, str], name: str) -> Experiment:
    """Validate `tree` and return the experiment.

    Args:
        tree: as parsed.
        changed: what `apply_overrides` changed, for the messages.
        name: shown in messages. If it is the file's path, components and a shipper's files are looked for next to it.

    Raises:
        Refused: it is not a valid experiment; the message lists every error.
    """
    written = to_plain_data(tree)
    values = coerce_to_field_types(written)
    if not is_builtin(name):
        _locate_files(values, expand_user(name).parent, list(changed))
    try:
        return with_default_hypothesis(Experiment.model_validate(values, context={"links": LINK_MODULES}))
    except ValidationError as error:
        wrong = explain_errors(error, written, tree, changed)
        raise Refused(
            f"use the experiment {name}",
            "\n         ".join(wrong),  # This aligns each error with the first, which follows "  cause: ".
            "correct the fields; for an example: lab experiments show cascade",
        ) from error


def read_source(name_or_path: str) -> ExperimentSource:
    """Read the text of an experiment, by name, from a file, or from standard input for `-`.

    Raises:
        Refused: there is no such experiment, or it cannot be read.
    """
    if is_builtin(name_or_path):
        name = ALIASES.get(name_or_path, name_or_path)
        text = EXPERIMENTS[name].read_text(encoding="utf-8")
        return ExperimentSource(name_or_path, text.replace(f"\nname: {name}\n", f"\nname: {name_or_path}\n", 1))
    if name_or_path == "-":
        name, what = "from standard input", "read the experiment from standard input"
        return ExperimentSource(name, decode_text(sys.stdin.buffer.read(FILE_BYTES_MAX + 1), what))
    if not name_or_path.strip():
        raise Refused("find the experiment", "its name is empty", "lab experiments list")
    path, what = expand_user(name_or_path), f"read the experiment {name_or_path}"
    try:
        if path.is_dir():
            files = [str(path / name) for name in _experiment_files(path)]
            raise Refused(what, "it is a folder", f"choose a file: {_abbreviate_list(files) or 'lab experiments new mine.yaml writes one'}")
        with path.open("rb") as file:
            return ExperimentSource(name_or_path, decode_text(file.read(FILE_BYTES_MAX + 1), what))
    except FileNotFoundError as error:
        raise _unknown_name_error(name_or_path, path) from error
    except (OSError, ValueError) as error:
        raise Refused(what, getattr(error, "strerror", None) or str(error), "choose a file that you can read") from error


def _unknown_name_error(name: str, path: Path) -> Refused:
    """Return the error for an unknown name, with a suggestion from the built-in names and the files in that folder."""
    choices = f"one of {', '.join(sorted(EXPERIMENTS))}, or the path of a file"
    near = _most_similar_name(path.stem, [*EXPERIMENTS, *_experiment_files(path.parent)])
    hint = f"did you mean {near if near in EXPERIMENTS else path.parent / near}? " if near else ""
    return Refused(f"find the experiment {name}", "no experiment and no file has this name", f"{hint}{choices}")


def _experiment_files(folder: Path) -> list[str]:
    try:
        return sorted(path.name for path in folder.iterdir() if path.suffix.casefold() in FILE_EXTENSIONS)
    except OSError:
        return []


def _abbreviate_list(names: Sequence[str]) -> str:
    return ", ".join([*names[:5], *(["..."] if len(names) > 5 else [])])


def _most_similar_name(stem: str, names: Iterable[str]) -> str:
    """Return the most similar name, ignoring letter case and file extension."""
    stems = {Path(name).stem.casefold(): name for name in names}
    return next((stems[name] for name in difflib.get_close_matches(stem.casefold(), stems, 1)), "")


def apply_overrides(tree: CommentedMap, overrides: Sequence[str]) -> dict[Location, str]:
    """Apply each `a.b=value` to `tree`, and return the changed locations, each with the override that changed it.

    Values that depend on a changed one follow it (`lab.experiments.dependents`), unless an override names them too. A value that the
    overrides have set together with the one it depends on follows later changes again, as when `--vary` comes after `--set`.
    Overrides that change Kafka's outage get it in real time, unless they also name `workload.backlog_s`.

    Raises:
        Refused: it is not FIELD=VALUE, or there is no such field.
    """
    return _apply_overrides(tree, overrides)[0]


def _apply_overrides(tree: CommentedMap, overrides: Sequence[str]) -> tuple[dict[Location, str], float]:
    """Also return the `workload.backlog_s` that the overrides have turned off without naming it, or 0."""
    changed: dict[Location, str] = {}
    named: set[Location] = set()
    first = before = coerce_to_field_types(to_plain_data(tree))
    for override in overrides:
        keys = _apply_override(tree, override)
        for (group, index, name), value in dependent_changes(before, coerce_to_field_types(to_plain_data(tree))).items():
            if (group, index, name) not in named or keys in named:
                tree[group][index][name] = f"{value:.12g}"
                changed[group, index, name] = override
        named.add(keys)
        changed[keys] = override
        before = coerce_to_field_types(to_plain_data(tree))
    if not ends_time_lapse(first, before, named):
        return changed, 0
    tree["workload"]["backlog_s"] = "0"
    changed[BACKLOG] = overrides[-1]
    if ("outage_s",) not in named and (outage_s := outage_needed_s(before)):
        tree["outage_s"] = f"{outage_s:.12g}"
        changed["outage_s",] = overrides[-1]
    backlog_s = before["workload"]["backlog_s"]
    return changed, backlog_s if isinstance(backlog_s, int | float) else 0


def parse_location(field: str) -> Location:
    """Return the location of a field; `faults[0].heal_at_s` is `faults.0.heal_at_s`."""
    keys = re.sub(r"\[(\d+)\]", r".\1", field.strip()).split(".")
    return tuple(int(key) if key.isdecimal() else key for key in keys)


def _apply_override(tree: CommentedMap, override: str) -> Location:
    field, equals, text = override.partition("=")
    keys = parse_location(field)
    if not equals or not field.strip():
        raise Refused(f"use --set {override}", f"it is not FIELD=VALUE{_allowed_values_hint(keys)}", "write it as --set workload.pods=40")
    if keys == _DEPLOYMENT and not text.lstrip().startswith("{"):
        keys = (*keys, "path")
    if keys[:-1] == _DEPLOYMENT and isinstance(workload := tree.get("workload"), dict) and isinstance(workload.get("deployment"), str):
        workload["deployment"] = CommentedMap(path=workload["deployment"])
    value = _parse_value(text, keys, override)
    branch: Any = tree
    for key, below in pairwise(keys):
        if isinstance(branch, CommentedMap) and branch.get(key) is None:
            branch[key] = CommentedSeq() if isinstance(below, int) else CommentedMap()
        branch = _require_child(branch, key, override)
    if not isinstance(branch, CommentedMap):
        _require_child(branch, keys[-1], override)
    branch[keys[-1]] = value
    return keys


def _parse_value(text: str, keys: Location, override: str) -> Any:
    """Parse the value as YAML. For a text field, an unquoted value is taken literally, with its colons and hashes."""
    if is_text_field(keys) and text.strip()[:1] not in ("'", '"'):
        return text.strip()
    wrong = f"{text:.60} is not YAML" if text.strip() else "the value is missing"
    try:
        if text.strip():
            refuse_excessive_aliases(text, f"use --set {override:.60}")
            return scalars_as_text_parser().load(text)
    except PARSER_ERRORS:
        if is_text_field(keys):  # Only the first word of the text is in quotes.
            return text.strip()
    raise Refused(
        f"use --set {override}", f"{override.partition('=')[0]}: {wrong}{_allowed_values_hint(keys)}", "write it as --set workload.pods=40"
    )


def _require_child(branch: Any, key: int | str, override: str) -> Any:
    if isinstance(branch, CommentedMap) and key in branch:
        return branch[key]
    if isinstance(branch, CommentedSeq) and isinstance(key, int) and key < len(branch):
        return branch[key]
    has = f"the list has length {len(branch)}, counted from 0" if isinstance(branch, CommentedSeq) else f"{branch!r:.60} has no fields"
    raise Refused(f"use --set {override}", f"there is no {key}: {has}", "lab experiments fields lists every field")


def _allowed_values_hint(keys: Location) -> str:
    return f"; allowed: {words}" if (words := allowed_values_at(keys)) else ""


def _locate_files(fields: dict[str, Any], folder: Path, overridden: Sequence[Location]) -> None:
    """Replace each path by that of the file next to the experiment, if there is one.

    Args:
        fields: the fields as written; they may have any type.
        folder: the folder of the experiment file.
        overridden: the fields that come from `--set`. Their paths start in the current folder.
    """

    def located(path: object, *keys: str | int) -> object:
        if not isinstance(path, str) or not path or any(keys[: len(field)] == field for field in overridden):
            return path
        return str(folder / path) if folder != Path() and os.path.exists(folder / path) else path  # noqa: PTH110  # It never raises.

    if isinstance(components := fields.get("components"), list):
        fields["components"] = [located(component, "components", number) for number, component in enumerate(components)]
    if not isinstance(workload := fields.get("workload"), dict):
        return
    config = workload.get("shipper_config")
    if isinstance(config, str) and not os.path.exists(paths.resolve_in_project(config)):  # noqa: PTH110
        workload["shipper_config"] = located(config, "workload", "shipper_config")
    deployment = workload.get("deployment")
    if isinstance(deployment, str):
        workload["deployment"] = located(deployment, "workload", "deployment")
    elif isinstance(deployment, dict):
        if "path" in deployment:
            deployment["path"] = located(deployment["path"], "workload", "deployment", "path")
        if isinstance(files := deployment.get("values"), list):
            deployment["values"] = [located(file, "workload", "deployment", "values", number) for number, file in enumerate(files)]
