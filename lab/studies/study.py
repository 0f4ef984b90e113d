"""Ties a study to its folder, so that the same command can continue it later.

A *study*, a sweep or an edge search, runs *variants* of one experiment many times. Its folder has
the runs, and `sweep.json`, which records what they depend on: the arguments, each variant's
experiment, and the digests of its *inputs*, such as manifests and images. Runs under different
conditions must not be mixed, so the study refuses to continue after any change.
"""

import json
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any, Literal, Self

from pydantic import ValidationError

from lab.core.errors import Aborted, Refused
from lab.core.files import write_atomically
from lab.experiments.experiment import Experiment
from lab.live.console import LabConsole
from lab.report.sweep.attempts import Attempt
from lab.studies.attempts import completed_verdict
from lab.studies.inputs import deployment_digests, input_digests
from lab.studies.sweep.plan import PlannedRun, StudyPlan, Variant

PLAN_FILE = "sweep.json"

PLAN_FORMAT_VERSION = 3

DAMAGED_RECORD_ERRORS = (ValueError, TypeError, LookupError, AttributeError)
"""Using a `PLAN_FILE` raises one of these if it is no JSON, or JSON of another structure."""

DESCRIPTIVE_FIELDS = ("name", "title", "hypothesis")
"""These fields of an experiment have no effect on its runs, so they may change."""

CHANGES_SHOWN_MAX = 5
ANOTHER_FOLDER_HINT = "choose another folder with --out"


@dataclass(frozen=True, slots=True)
class PlanRecord:
    """Holds the content of `PLAN_FILE`.

    Args:
        arguments: the fields of `StudyPlan`.
        experiments: each variant's experiment by its title. A file of format 1 has none.
        inputs: the digests by name. Files of the formats 1 and 2 have none.
    """

    arguments: Mapping[str, Any]
    experiments: Mapping[str, Any] | None
    inputs: Mapping[str, str] | None

    @classmethod
    def read(cls, file: Path) -> Self:
        content = json.loads(file.read_text(encoding="utf-8"))
        arguments = {"world": "kind", "arms": [], **content}  # Format 1 may lack these two.
        for key in ("experiments", "inputs"):
            if not isinstance(content.get(key, {}), dict):
                raise TypeError(f"{key} is not a mapping")
        return cls(arguments, content.get("experiments"), content.get("inputs"))

    def write_if_changed(self, file: Path) -> None:
        content = {
            "format": PLAN_FORMAT_VERSION,
            **self.arguments,
            "experiments": self.experiments,
            "inputs": self.inputs,
        }
        text = json.dumps(content, indent=1) + "\n"
        if file.is_file() and file.read_bytes() == text.encode():
            return
        file.parent.mkdir(parents=True, exist_ok=True)
        write_atomically(file, text)


@dataclass(frozen=True, slots=True)
class Study:
    """Describes a sweep or an edge search.

    Args:
        kind: what messages call the study.
        folder: the folder with the plan, the runs and the results.
        plan: the arguments of the command.
        experiments: the experiment of each variant, in the order that the user gave.
        stored_runs: the runs of other folders that a sweep shows beside its own, by name.
    """

    kind: Literal["sweep", "edge search"]
    folder: Path
    plan: StudyPlan
    experiments: Mapping[Variant, Experiment]
    stored_runs: Mapping[str, Attempt] = field(default_factory=dict)

    @property
    def first_variant(self) -> Variant:
        """Return the variant that the others are compared with."""
        return next(iter(self.experiments))

    def folder_of(self, variant: Variant, round_number: int) -> Path:
        """Return where a sweep on containers stores the variant's run of this round."""
        return self.folder / PlannedRun(round_number, variant).folder_name

    def has_finished_runs(self) -> bool:
        return has_finished_run(self.folder)

    @contextmanager
    def advising_to_continue(self) -> Iterator[None]:
        """Turn Ctrl-C or SIGTERM into an error that says how to go on."""
        try:
            yield
        except KeyboardInterrupt as interrupt:
            advice = "run the same command again; it keeps the finished runs"
            raise Aborted(f"finish the {self.kind}", "it was interrupted", advice) from interrupt

    def claim_folder(self, console: LabConsole, *, dry_run: bool = False) -> None:
        """Check that the folder is empty or has this study, and record the study there."""
        deployments = deployment_digests(self.experiments.values(), console)
        self.verify_and_record_inputs(deployments, dry_run=dry_run)

    def verify_and_record_inputs(
        self, more_inputs: Mapping[str, str] | None = None, *, dry_run: bool = False
    ) -> None:
        """Check that nothing has changed since the finished runs, and update `sweep.json`.

        `more_inputs` has further digests by name, such as those of images. A `dry_run` writes
        nothing.

        Raises:
            Refused: the folder has another study, an input has changed, or the folder is unusable.
        """
        file = self.folder / PLAN_FILE
        try:
            inputs = input_digests(self.experiments.values(), simulated=self.plan.is_simulated)
            inputs |= more_inputs or {}
            self._refuse_foreign_folder()

            # A study without a finished run may still be changed.
            if self.has_finished_runs():
                earlier = PlanRecord.read(file)
                self._refuse_changes(earlier, inputs)
                inputs = {**(earlier.inputs or {}), **inputs}
            if not dry_run:
                record = PlanRecord(self._dump_arguments(), self._dump_experiments(), inputs)
                record.write_if_changed(file)
        except OSError as error:
            advice = "choose a folder that you can write to with --out"
            raise self._cannot_store(str(error), advice) from error
        except DAMAGED_RECORD_ERRORS as error:
            raise self._cannot_continue(f"{file} cannot be read: {error}") from error

    def _refuse_foreign_folder(self) -> None:
        has_plan = (self.folder / PLAN_FILE).is_file()
        if not has_plan and self.folder.is_dir() and any(self.folder.iterdir()):
            cause = f"the folder is not empty and contains no {self.kind}"
            raise self._cannot_store(cause, ANOTHER_FOLDER_HINT)

    def _refuse_changes(self, stored: PlanRecord, inputs: Mapping[str, str]) -> None:
        if stored.experiments is None or stored.inputs is None:
            raise self._cannot_continue(
                "an older version of the lab has started it, and has not recorded its inputs, "
                "so new runs may be incomparable with the stored ones"
            )

        if changes := _changed_arguments(stored, self._dump_arguments()):
            cause = f"the folder has a different {self.kind}: {_abbreviate(changes)}"
            raise self._cannot_continue(cause)

        advice = f"undo the change, or {ANOTHER_FOLDER_HINT}"
        if changes := _changed_experiment_fields(stored.experiments, self._dump_experiments()):
            cause = (
                f"the experiment has changed since the {self.kind} started: {_abbreviate(changes)}"
            )
            raise self._cannot_continue(cause, advice)

        if changes := _changed_inputs(stored.inputs, inputs):
            cause = (
                f"changed since the {self.kind} started: {_abbreviate(changes)}; "
                "an edit or an update of the lab makes new runs incomparable with the stored ones"
            )
            raise self._cannot_continue(cause, advice)

    def _dump_arguments(self) -> dict[str, Any]:
        # The round trip turns tuples into lists, so that they compare as equal to stored ones.
        return dict(json.loads(json.dumps(asdict(self.plan))))

    def _dump_experiments(self) -> dict[str, Any]:
        return {
            variant.title: experiment.model_dump(mode="json")
            for variant, experiment in self.experiments.items()
        }

    def _cannot_store(self, cause: str, advice: str) -> Refused:
        return Refused(f"store the {self.kind} in {self.folder}", cause, advice)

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


def _changed_inputs(stored: Mapping[str, str], current: Mapping[str, str]) -> list[str]:
    # An input that `current` lacks is unknown, such as an image while Docker is not running.
    return [name for name, digest in stored.items() if current.get(name, digest) != digest]


def _changed_arguments(stored: PlanRecord, arguments: Mapping[str, Any]) -> list[str]:
    changes: list[str] = []
    for key in ("varied", "seed", "world", "arms"):
        changes += _describe_differences(stored.arguments.get(key), arguments[key], key)
    return changes


def _changed_experiment_fields(
    stored: Mapping[str, Any], experiments: Mapping[str, Any]
) -> list[str]:
    """Describe each changed field once, even if it has changed in several variants."""
    changes: list[str] = []
    for title, experiment in experiments.items():
        before = _with_field_defaults(stored[title])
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
