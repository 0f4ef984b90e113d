"""Loads an experiment by name, by path or from standard input.

Loading has three steps: read the text, apply the *overrides* (the `a.b=value` of each `--set`),
and validate the result. Until the last step, the experiment is a *tree*: parsed YAML that still
has its line numbers, so that an error can name the line, the field and the allowed values.
"""

import copy
import difflib
import functools
import sys
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from pydantic import ValidationError
from ruamel.yaml.comments import CommentedMap

from lab.core.credentials import passwords_in_assignments
from lab.core.errors import Command, Refused
from lab.core.paths import expand_user
from lab.core.redaction import redact_url_passwords
from lab.experiments.coerce import coerce_to_field_types
from lab.experiments.experiment import Experiment
from lab.experiments.explain import PROBLEM_SEPARATOR, explain_errors
from lab.experiments.fault_times import short_fault_warnings
from lab.experiments.hypothesis import bypassed_fault_warnings, with_default_hypothesis
from lab.experiments.links import LINK_MODULES
from lab.experiments.locations import Location, format_location, is_within
from lab.experiments.overrides import apply_overrides
from lab.experiments.relative_paths import resolve_relative_paths
from lab.experiments.shipper import ShipperInput
from lab.experiments.time_lapse import real_time_notice
from lab.experiments.yaml_source import FILE_BYTES_MAX, decode_text, parse_fields, to_plain_data

PACKAGE_FOLDER = Path(__file__).resolve().parent
SCHEMA_PATH = PACKAGE_FOLDER / "experiment.schema.json"
"""The published JSON Schema, which `lab experiments schema` generates."""

EXPERIMENTS = {path.stem: path for path in sorted((PACKAGE_FOLDER / "builtin").glob("*.yaml"))}
"""The files of the experiments that come with the lab, by name."""

FILE_EXTENSIONS = (".yaml", ".yml", ".json")
"""Error messages suggest files with these extensions. Any other file can be loaded too."""
SUGGESTED_FILES_MAX = 5


@dataclass(frozen=True, slots=True)
class ExperimentSource:
    """Holds the text of an experiment.

    The text is read only once, because a pipe cannot be read again and a file may be edited in the
    meantime.

    Args:
        name: the name or path that messages show.
        text: the complete text.
    """

    name: str
    text: str

    def parse_tree(self) -> CommentedMap:
        """Parse the text into a new tree, which the caller may change.

        Raises:
            Refused: the text is not YAML with fields.
        """
        what = f"read the experiment {self.name}"
        if is_builtin(self.name):
            return copy.deepcopy(_parse_builtin(self.text, what))
        return parse_fields(self.text, what)


_parse_builtin = functools.cache(parse_fields)
"""A study loads its experiment for every run, and copying takes a third of the time of parsing."""


def load_experiment(source: str | ExperimentSource, overrides: Sequence[str] = ()) -> Experiment:
    """Load an experiment by name or path, and apply the overrides.

    For example: `load_experiment("cascade", ["workload.pods=50"])`.

    Raises:
        Refused: the experiment does not exist, cannot be read or is not valid. The message lists
            every error.
    """
    if isinstance(source, str):
        source = read_source(source)

    tree = source.parse_tree()
    applied = apply_overrides(tree, overrides)
    experiment = validate_experiment(tree, applied.changed, source.name)

    for notice in _notices(experiment, applied.dropped_backlog_s):
        experiment = experiment.with_notice(notice)
    return experiment.with_user_set(_overridden_fields(experiment, applied.changed))


def validate_experiment(
    tree: CommentedMap, changed: Mapping[Location, str], name: str
) -> Experiment:
    """Validate a tree, and return its experiment.

    Args:
        tree: the parsed file, with the overrides applied.
        changed: the override that changed each location, for the messages.
        name: the name in messages. If it is a path, components and a shipper's files are looked
            for in the same folder.

    Raises:
        Refused: the tree is not a valid experiment. The message lists every error.
    """
    written = to_plain_data(tree)
    fields = coerce_to_field_types(written)
    if not is_builtin(name):
        resolve_relative_paths(fields, expand_user(name).parent, overridden=changed)

    try:
        experiment = Experiment.model_validate(fields, context={"links": LINK_MODULES})
        _refuse_passwords(experiment.workload.deployment)
        return with_default_hypothesis(experiment)
    except ValidationError as error:
        problems = explain_errors(error, written, tree, changed)
        raise Refused(
            f"use the experiment {name}",
            PROBLEM_SEPARATOR.join(problems),
            "correct the fields; for an example: " + Command("lab experiments show cascade"),
        ) from error


def _refuse_passwords(deployment: ShipperInput) -> None:
    """Refuse the passwords that show without reading the input. A run checks for further ones."""
    cause = "it has a password, and a run's folder stores every field of the experiment"
    if passwords_in_assignments(deployment.set_values):
        advice = "leave the password out, or move it to a values file"
        raise Refused("use workload.deployment.set_values", cause, advice)

    addresses = (deployment.path, *deployment.values, *deployment.destination)
    if any(redact_url_passwords(address) != address for address in addresses):
        advice = "remove it from the URL, and log in with `helm registry login` or `helm repo add`"
        raise Refused("use a URL in workload.deployment", cause, advice)


def _notices(experiment: Experiment, dropped_backlog_s: float) -> Iterator[str]:
    """Yield a sentence for each consequence of the settings that the user may not expect."""
    if dropped_backlog_s:
        yield real_time_notice(dropped_backlog_s, experiment.faults)

    grace_period_s = experiment.shape.node_grace_period_s
    yield from short_fault_warnings(experiment.faults, experiment.outage_s, grace_period_s)
    yield from bypassed_fault_warnings(experiment)


def _overridden_fields(experiment: Experiment, changed: Collection[Location]) -> set[str]:
    """Return the dotted names of the fields that the overrides have set."""
    fields = set()
    for leaf in _leaf_locations(experiment.model_dump()):
        # An override can set a whole group above the field, or one item of a list below it.
        if any(is_within(leaf, location) or is_within(location, leaf) for location in changed):
            fields.add(format_location(leaf))
    return fields


def _leaf_locations(value: object, location: Location = ()) -> Iterator[Location]:
    """Yield the location of each value of a dumped experiment. A list of plain values is a leaf."""
    if isinstance(value, list) and value and isinstance(value[0], dict):
        value = dict(enumerate(value))

    if isinstance(value, dict):
        for key, child in value.items():
            yield from _leaf_locations(child, (*location, key))
    else:
        yield location


def is_builtin(name: str) -> bool:
    """Return whether an experiment with this name comes with the lab."""
    return name in EXPERIMENTS


def read_source(name_or_path: str) -> ExperimentSource:
    """Read the text of an experiment, by name, from a file, or from standard input for `-`.

    Raises:
        Refused: there is no such experiment, or it cannot be read.
    """
    if is_builtin(name_or_path):
        return ExperimentSource(name_or_path, EXPERIMENTS[name_or_path].read_text(encoding="utf-8"))

    if name_or_path == "-":
        content = sys.stdin.buffer.read(FILE_BYTES_MAX + 1)
        text = decode_text(content, "read the experiment from standard input")
        return ExperimentSource("from standard input", text)

    if not name_or_path.strip():
        raise Refused("find the experiment", "its name is empty", Command("lab experiments list"))

    return _read_file(name_or_path)


def _read_file(name: str) -> ExperimentSource:
    path = expand_user(name)
    what = f"read the experiment {name}"

    try:
        if path.is_dir():
            raise Refused(what, "it is a folder", f"choose a file: {_suggest_files(path)}")
        with path.open("rb") as file:
            content = file.read(FILE_BYTES_MAX + 1)  # The extra byte reveals a larger file.
        return ExperimentSource(name, decode_text(content, what))
    except FileNotFoundError as error:
        raise _unknown_name_error(name, path) from error
    except (OSError, ValueError) as error:
        cause = getattr(error, "strerror", None) or str(error)
        raise Refused(what, cause, "choose a file that you can read") from error


def _suggest_files(folder: Path) -> str:
    files = [str(folder / name) for name in _experiment_file_names(folder)]
    if not files:
        return Command("lab experiments new mine.yaml") + " writes one"

    if len(files) > SUGGESTED_FILES_MAX:
        files = [*files[:SUGGESTED_FILES_MAX], "..."]
    return ", ".join(files)


def _unknown_name_error(name: str, path: Path) -> Refused:
    """Return the error for an unknown name, which suggests a similar experiment or file."""
    advice = f"one of {', '.join(sorted(EXPERIMENTS))}, or the path of a file"

    candidates = [*EXPERIMENTS, *_experiment_file_names(path.parent)]
    similar = _most_similar_name(path.stem, candidates)
    if similar in EXPERIMENTS:
        advice = f"did you mean {similar}? {advice}"
    elif similar:
        advice = f"did you mean {path.parent / similar}? {advice}"

    return Refused(f"find the experiment {name}", "no experiment and no file has this name", advice)


def _experiment_file_names(folder: Path) -> list[str]:
    try:
        files = list(folder.iterdir())
    except OSError:
        return []
    return sorted(file.name for file in files if file.suffix.casefold() in FILE_EXTENSIONS)


def _most_similar_name(stem: str, names: Iterable[str]) -> str:
    """Return the most similar name, or "". Letter case and file extensions are ignored."""
    names_by_stem = {Path(name).stem.casefold(): name for name in names}
    matches = difflib.get_close_matches(stem.casefold(), names_by_stem, n=1)
    return names_by_stem[matches[0]] if matches else ""
