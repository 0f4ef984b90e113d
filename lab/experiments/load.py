"""Loads an experiment by name, by path or from standard input.

Loading has three steps: read the file and those that it `extends`, apply the *overrides* (the
`a.b=value` of each `--set`), and validate the result. Until the last step, the experiment is a
*draft*, which knows where each value was written, so that an error can name the line.
"""

import copy
import difflib
import functools
import re
import sys
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from pydantic import ValidationError

from lab.core.credentials import passwords_in_assignments
from lab.core.errors import Command, Refused
from lab.core.paths import expand_user
from lab.core.redaction import redact_url_passwords
from lab.experiments.draft import Draft, file_assignments
from lab.experiments.experiment import Experiment, LoadRecord
from lab.experiments.explain import PROBLEM_SEPARATOR, explain_errors
from lab.experiments.fault_times import short_fault_warnings
from lab.experiments.hypothesis import bypassed_fault_warnings, with_default_hypothesis
from lab.experiments.links import LINK_MODULES
from lab.experiments.locations import Location, find_origin, format_location
from lab.experiments.overrides import parse_override
from lab.experiments.relative_paths import resolve_relative_paths
from lab.experiments.shipper import ShipperInput
from lab.experiments.time_lapse import real_time_notice
from lab.experiments.yaml_source import (
    FILE_BYTES_MAX,
    decode_text,
    line_origins,
    parse_fields,
    to_plain_data,
)

PACKAGE_FOLDER = Path(__file__).resolve().parent
SCHEMA_PATH = PACKAGE_FOLDER / "experiment.schema.json"
"""The published JSON Schema, which `lab experiments schema` generates."""

EXPERIMENTS = {path.stem: path for path in sorted((PACKAGE_FOLDER / "builtin").glob("*.yaml"))}
"""The files of the experiments that come with the lab, by name."""

FILE_EXTENSIONS = (".yaml", ".yml", ".json")
"""Error messages suggest files with these extensions. Any other file can be loaded too."""
SUGGESTED_FILES_MAX = 5
STANDARD_INPUT = "from standard input"
"""The name in messages of an experiment that was piped in."""
PARENTS_MAX = 20
"""The longest chain of `extends`. Chosen: the lessons need three parents."""


@dataclass(frozen=True)
class ExperimentSource:
    """Holds the text of an experiment.

    The text and its parents are read only once, because a pipe cannot be read again and a file may
    be edited in the meantime.

    Args:
        name: the name or path that messages show. If it is a path, the parent, components and a
            shipper's files are looked for in the same folder.
        text: the complete text.
    """

    name: str
    text: str

    def draft(self, overrides: Sequence[str] = ()) -> Draft:
        """Return the unvalidated fields, with those of the parents and with the overrides.

        Raises:
            Refused: a file or an override cannot be read.
        """
        return self._file_draft.with_layer([parse_override(override) for override in overrides])

    @functools.cached_property
    def _file_draft(self) -> Draft:
        return _read_draft(self, children=())


def load_experiment(source: str | ExperimentSource, overrides: Sequence[str] = ()) -> Experiment:
    """Load an experiment by name or path, and apply the overrides.

    For example: `load_experiment("cascade", ["workload.pods=50"])`.

    Raises:
        Refused: the experiment does not exist, cannot be read or is not valid. The message lists
            every error.
    """
    if isinstance(source, str):
        source = read_source(source)

    draft = source.draft(overrides)
    experiment = _validate(draft, source.name).model_copy(update={"adaptable": draft.adaptable})

    overridden = tuple(parse_override(override).location for override in overrides)
    notices = tuple(_notices(experiment, draft))
    return experiment.with_load_record(LoadRecord(draft.origins, overridden, notices))


def _read_draft(source: ExperimentSource, children: Sequence[str]) -> Draft:
    """Return a file's fields on top of its parents'. `children` are the files that extend it."""
    cached_fields, origins = _parse(source.text, f"read the experiment {source.name}")
    fields = copy.deepcopy(cached_fields)
    if children:
        origins = {location: f"{line} of {source.name}" for location, line in origins.items()}
    if not is_builtin(source.name):
        resolve_relative_paths(fields, expand_user(source.name).parent)

    if "extends" not in fields:
        return Draft(fields, origins)

    chain = [*children, source.name]
    parent = _read_parent(fields.pop("extends"), chain, find_origin(("extends",), origins))

    # Under its parent's name, a variant's runs could not be told from those of the parent.
    fields.setdefault("name", name_from_path(Path(source.name)))

    draft = _read_draft(parent, chain).with_layer(list(file_assignments(fields, origins)))
    draft.origins.pop(("name",))
    draft.origins.update(origins)
    return draft


@functools.lru_cache(maxsize=64)  # The lab loads the built-in experiments many times.
def _parse(text: str, what: str) -> tuple[dict[str, Any], dict[Location, str]]:
    tree = parse_fields(text, what)
    return to_plain_data(tree), dict(line_origins(tree))


def _read_parent(name: object, chain: Sequence[str], origin: str) -> ExperimentSource:
    """Read the experiment that the last file of `chain` names in `extends`."""
    what = f"read the experiment {chain[0]}"
    if not isinstance(name, str) or not name.strip():
        cause = f"{origin}: extends must be the name or path of one experiment"
        raise Refused(what, cause, "write it as extends: cascade")

    try:
        if is_builtin(name):
            parent = read_source(name)
        else:
            parent = _read_file(str(expand_user(chain[-1]).parent / expand_user(name)))
    except Refused as error:
        raise Refused(what, f"{origin}: extends {name}: {error.cause}", error.next_step) from error

    if _file_of(parent.name) in map(_file_of, chain):
        cause = f"{origin}: the files form a circle: {' extends '.join([*chain, parent.name])}"
        raise Refused(what, cause, "let one of them extend cascade, or nothing")
    if len(chain) > PARENTS_MAX:
        raise Refused(what, f"it has more than {PARENTS_MAX} parents", "merge some of them")
    return parent


def _file_of(name: str) -> Path:
    return EXPERIMENTS.get(name) or expand_user(name).resolve()


def name_from_path(path: Path) -> str:
    """Return the name that a file gives its experiment, such as `my-test` for `My Test.yaml`."""
    return re.sub(r"[^a-z0-9]+", "-", path.stem.casefold()).strip("-")


def _validate(draft: Draft, name: str) -> Experiment:
    try:
        experiment = Experiment.model_validate(draft.typed_fields, context={"links": LINK_MODULES})
        _refuse_passwords(experiment.workload.deployment)
        return with_default_hypothesis(experiment)
    except ValidationError as error:
        raise Refused(
            f"use the experiment {name}",
            PROBLEM_SEPARATOR.join(explain_errors(error, draft.fields, draft.origins)),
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


def _notices(experiment: Experiment, draft: Draft) -> Iterator[str]:
    """Yield a sentence for each consequence of the settings that the user may not expect."""
    if draft.dropped_backlog_s:
        yield real_time_notice(draft.dropped_backlog_s, experiment.faults)
    if draft.time_at_phase_end and "workload.backlog_s" in experiment.adaptable:
        yield (
            "note: the backlog does not adapt to this machine, because a longer pause of Kafka "
            f"would move your {format_location(draft.time_at_phase_end)}; "
            f"to allow that, set adaptable to [{', '.join(['outage_s', *experiment.adaptable])}]"
        )

    grace_period_s = experiment.shape.node_grace_period_s
    yield from short_fault_warnings(experiment.faults, experiment.outage_s, grace_period_s)
    yield from bypassed_fault_warnings(experiment)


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
        return ExperimentSource(STANDARD_INPUT, text)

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
