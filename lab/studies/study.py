"""Ties a study to its folder, so that the same command can continue it later.

A *study*, a sweep or an edge search, runs *variants* of one experiment many times. Its folder has
the runs, and `sweep.json`, which records what they depend on: the arguments, each variant's
experiment, and the digests of its *inputs*, such as manifests and images. Runs under different
conditions must not be mixed, so the study refuses to continue after any change.
"""

import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any, Literal

from pydantic import ValidationError

from lab.core.errors import Refused
from lab.core.files import write_atomically
from lab.experiments.experiment import Experiment
from lab.live.console import LabConsole
from lab.report.sweep.attempts import Attempt
from lab.studies.attempts import completed_verdict
from lab.studies.inputs import changed_inputs, deployment_digests, input_digests
from lab.studies.sweep.plan import PlannedRun, StudyPlan, Variant

PLAN_FILE = "sweep.json"

PLAN_FORMAT_VERSION = 3
"""Format 1 has only the arguments, format 2 adds `experiments`, and format 3 adds `inputs`."""

FORMAT_1_DEFAULTS = {"world": "kind", "arms": []}

DESCRIPTIVE_FIELDS = ("name", "title", "hypothesis")
"""These fields of an experiment have no effect on its runs, so they may change."""

CHANGES_SHOWN_MAX = 5
ANOTHER_FOLDER_HINT = "choose another folder with --out"

PlanRecord = dict[str, Any]
"""The content of `PLAN_FILE`."""


@dataclass(frozen=True, slots=True)
class Study:
    """Describes a sweep or an edge search.

    Args:
        kind: what messages call the study.
        folder: the folder with the plan, the runs and the results.
        plan: the arguments of the command.
        experiments: the experiment of each variant, in the order that the user gave.
    """

    kind: Literal["sweep", "edge search"]
    folder: Path
    plan: StudyPlan
    experiments: Mapping[Variant, Experiment]

    @property
    def first_variant(self) -> Variant:
        """Return the variant that the others are compared with."""
        return next(iter(self.experiments))

    def folder_of(self, variant: Variant, round_number: int) -> Path:
        """Return where a sweep on containers stores the variant's run of this round."""
        return self.folder / PlannedRun(round_number, variant).folder

    def empty_attempts(self) -> dict[tuple[str, ...], list[Attempt]]:
        """Return an empty list for each variant, in the order in which the tables show them."""
        return {variant.values: [] for variant in self.experiments}

    def has_runs(self) -> bool:
        return has_finished_run(self.folder)

    def check_folder(self, console: LabConsole, *, dry_run: bool = False) -> None:
        """Call `verify_and_record_inputs` before the first run, and warn of an old format."""
        deployments = deployment_digests(self.experiments.values(), console)
        stored = self.verify_and_record_inputs(deployments, dry_run=dry_run)
        if "inputs" not in stored:
            console.text(
                f"warning: {self.folder} does not record its components, manifests and images; "
                "they are assumed to be unchanged"
            )

    def verify_and_record_inputs(
        self, more_inputs: Mapping[str, str] | None = None, *, dry_run: bool = False
    ) -> PlanRecord:
        """Check that nothing has changed since the stored runs, and update `sweep.json`.

        `more_inputs` has further digests by name, such as those of images. A `dry_run` writes
        nothing. The result is the record as it was before the update.

        Raises:
            Refused: the folder has another study, an input has changed, or the folder is unusable.
        """
        file = self.folder / PLAN_FILE
        tried_to_store = f"store the {self.kind} in {self.folder}"
        try:
            current = self._current_record(more_inputs or {})
            if not file.is_file() and self.folder.is_dir() and any(self.folder.iterdir()):
                cause = f"the folder is not empty and contains no {self.kind}"
                raise Refused(tried_to_store, cause, ANOTHER_FOLDER_HINT)

            # A study without a finished run may still be changed.
            stored = json.loads(file.read_text(encoding="utf-8")) if self.has_runs() else current
            self._refuse_changes(stored, current)

            all_inputs = stored.get("inputs", {}) | current["inputs"]
            if not dry_run:
                _write_if_changed(file, current | {"inputs": all_inputs})
        except OSError as error:
            advice = "choose a folder that you can write to with --out"
            raise Refused(tried_to_store, str(error), advice) from error
        except (ValueError, TypeError, LookupError, AttributeError) as error:
            raise self._cannot_continue(f"{file} cannot be read: {error}") from error
        return stored

    def _current_record(self, more_inputs: Mapping[str, str]) -> PlanRecord:
        # The round trip turns tuples into lists, so that they compare as equal to stored ones.
        arguments = json.loads(json.dumps(asdict(self.plan)))
        experiments = {
            variant.title: experiment.model_dump(mode="json")
            for variant, experiment in self.experiments.items()
        }
        inputs = input_digests(self.experiments.values(), simulated=self.plan.is_simulated)
        return {
            "format": PLAN_FORMAT_VERSION,
            **arguments,
            "experiments": experiments,
            "inputs": {**inputs, **more_inputs},
        }

    def _refuse_changes(self, stored: PlanRecord, current: PlanRecord) -> None:
        if changes := _changed_arguments(stored, current):
            cause = f"the folder has a different {self.kind}: {_abbreviate(changes)}"
            raise self._cannot_continue(cause)

        advice = f"undo the change, or {ANOTHER_FOLDER_HINT}"
        if changes := _changed_experiment_fields(stored, current):
            cause = (
                f"the experiment has changed since the {self.kind} started: {_abbreviate(changes)}"
            )
            raise self._cannot_continue(cause, advice)

        stored_inputs = stored.get("inputs", {})
        if changes := changed_inputs(stored_inputs, current["inputs"], self.experiments.values()):
            cause = f"changed since the {self.kind} started: {_abbreviate(changes)}"
            raise self._cannot_continue(cause, advice)

    def _cannot_continue(self, cause: str, advice: str = ANOTHER_FOLDER_HINT) -> Refused:
        return Refused(f"continue the {self.kind} in {self.folder}", cause, advice)


def has_finished_run(folder: Path) -> bool:
    """Return whether a study's folder has a finished run."""
    for path in folder.glob("[0-9]*"):  # The name of a run begins with its number.
        # A simulated run is a JSON file, and a run on containers is a folder.
        is_simulated_run = path.suffix == ".json" and path.is_file()
        if is_simulated_run or completed_verdict(path):
            return True
    return False


def _write_if_changed(file: Path, record: PlanRecord) -> None:
    text = json.dumps(record, indent=1) + "\n"
    if file.is_file() and file.read_bytes() == text.encode():
        return
    file.parent.mkdir(parents=True, exist_ok=True)
    write_atomically(file, text)


def _changed_arguments(stored: PlanRecord, current: PlanRecord) -> list[str]:
    keys = ["varied", "seed", "world", "arms"]
    if "experiments" not in stored:
        # Format 1 has no experiments to compare, so the arguments that define them must be equal.
        keys += ["experiment", "changes"]

    stored_arguments = {**FORMAT_1_DEFAULTS, **stored}
    changes: list[str] = []
    for key in keys:
        changes += _describe_differences(stored_arguments.get(key), current[key], key)
    return changes


def _changed_experiment_fields(stored: PlanRecord, current: PlanRecord) -> list[str]:
    """Describe each changed field once, even if it has changed in several variants."""
    experiments: dict[str, Any] = current["experiments"]
    stored_experiments = stored.get("experiments", experiments)

    changes: list[str] = []
    for title, experiment in experiments.items():
        before = _with_field_defaults(stored_experiments[title])
        changes += _describe_differences(before, experiment)
    return list(dict.fromkeys(changes))


def _with_field_defaults(experiment: dict[str, Any]) -> dict[str, Any]:
    """Add the defaults of newer fields to a stored experiment, if it is still valid."""
    try:
        return Experiment.model_validate_json(json.dumps(experiment)).model_dump(mode="json")
    except ValidationError:
        return experiment


def _describe_differences(before: Any, now: Any, path: str = "") -> Iterator[str]:
    """Yield a text such as `workload.pods was 30, is 40` for each changed field."""
    if isinstance(before, dict) and isinstance(now, dict):
        for name in dict.fromkeys([*before, *now]):
            child_path = f"{path}.{name}" if path else name
            yield from _describe_differences(before.get(name), now.get(name), child_path)
    elif before != now and path not in DESCRIPTIVE_FIELDS:
        yield f"{path} was {json.dumps(before)}, is {json.dumps(now)}"


def _abbreviate(changes: Sequence[str]) -> str:
    text = "; ".join(changes[:CHANGES_SHOWN_MAX])
    omitted = len(changes) - CHANGES_SHOWN_MAX
    return f"{text}; and {omitted} more" if omitted > 0 else text
