"""Stores in a study's folder what its runs depend on, and refuses to mix them with runs of anything else."""

import contextlib
import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any, Literal

from pydantic import ValidationError

from lab.checkers.verdict import Verdict
from lab.core.errors import Refused
from lab.core.files import write_atomically
from lab.experiments.experiment import Experiment
from lab.live.console import LabConsole
from lab.studies.inputs import changed_inputs, deployment_digests, input_digests
from lab.studies.sweep.plan import StudyPlan, Variant

PLAN_FILE = "sweep.json"
PLAN_FORMAT_VERSION = 3
"""Format 1 has only the arguments, format 2 adds `experiments`, and format 3 adds `inputs`."""
FORMAT_1_DEFAULTS = {"world": "kind", "arms": []}
DESCRIPTIVE_FIELDS = ("name", "title", "hypothesis")
"""These fields of an experiment have no effect on its runs, so they may change."""
CHANGES_SHOWN_MAX = 5
ANOTHER_FOLDER_HINT = "choose another folder with --out"


@dataclass(frozen=True, slots=True)
class Study:
    """Ties a sweep or an edge search to its folder.

    Args:
        kind: what messages call the study.
        folder: the folder with the plan, the runs and the results.
        plan: the arguments of the command.
        experiments: the experiment of each variant.
    """

    kind: Literal["sweep", "edge search"]
    folder: Path
    plan: StudyPlan
    experiments: Mapping[Variant, Experiment]

    def check_folder(self, console: LabConsole, *, dry_run: bool = False) -> None:
        """Call `verify_and_record_inputs`, and warn if the stored runs come from a version that did not record their inputs."""
        if "inputs" not in self.verify_and_record_inputs(deployment_digests(self.experiments.values(), console), dry_run=dry_run):
            console.text(f"warning: {self.folder} does not record its components, manifests and images; they are assumed to be unchanged")

    def verify_and_record_inputs(self, more_inputs: Mapping[str, str] | None = None, *, dry_run: bool = False) -> dict[str, Any]:
        """Check that the stored runs had today's plan and inputs, store these, and return the plan of the stored runs.

        A study without a finished run may still be changed. An input that the folder does not know yet is added.

        Args:
            more_inputs: the digest of each container image and deployment, keyed by a name that messages can show.
            dry_run: write nothing.

        Raises:
            Refused: the folder has another study, an input has changed, or the folder cannot be used.
        """
        file, action = self.folder / PLAN_FILE, f"store the {self.kind} in {self.folder}"
        try:
            current = {
                "format": PLAN_FORMAT_VERSION,
                **json.loads(json.dumps(asdict(self.plan))),
                "experiments": {variant.title: experiment.model_dump(mode="json") for variant, experiment in self.experiments.items()},
                "inputs": {**input_digests(self.experiments.values(), simulated=self.plan.world == "sim"), **(more_inputs or {})},
            }
            if not file.is_file() and self.folder.is_dir() and any(self.folder.iterdir()):
                raise Refused(action, f"the folder is not empty and contains no {self.kind}", ANOTHER_FOLDER_HINT)
            stored: dict[str, Any] = json.loads(file.read_text(encoding="utf-8")) if self.has_runs() else current
            self._refuse_changes(stored, current)
            text = json.dumps(current | {"inputs": stored.get("inputs", {}) | current["inputs"]}, indent=1) + "\n"
            if not dry_run and not (file.is_file() and file.read_bytes() == text.encode()):
                self.folder.mkdir(parents=True, exist_ok=True)
                write_atomically(file, text)
        except OSError as error:
            raise Refused(action, str(error), "choose a folder that you can write to with --out") from error
        except (ValueError, TypeError, LookupError, AttributeError) as error:
            raise Refused(f"continue the {self.kind} in {self.folder}", f"{file} cannot be read: {error}", ANOTHER_FOLDER_HINT) from error
        return stored

    def has_runs(self) -> bool:
        """Return whether the folder has a finished run."""
        return has_finished_run(self.folder)

    def _refuse_changes(self, stored: dict[str, Any], current: dict[str, Any]) -> None:
        action, undo = f"continue the {self.kind} in {self.folder}", f"undo the change, or {ANOTHER_FOLDER_HINT}"
        keys = ["varied", "seed", "world", "arms", *(() if "experiments" in stored else ("experiment", "changes"))]
        arguments = {**FORMAT_1_DEFAULTS, **stored}
        if changes := [change for key in keys for change in _describe_differences(arguments.get(key), current[key], key)]:
            raise Refused(action, f"the folder has a different {self.kind}: {_abbreviate_changes(changes)}", ANOTHER_FOLDER_HINT)
        before, now = stored.get("experiments", current["experiments"]), current["experiments"]
        if changes := list(
            dict.fromkeys(change for title in now for change in _describe_differences(_add_field_defaults(before[title]), now[title]))
        ):
            raise Refused(action, f"the experiment has changed since the {self.kind} started: {_abbreviate_changes(changes)}", undo)
        if changes := changed_inputs(stored.get("inputs", {}), current["inputs"], self.experiments.values()):
            raise Refused(action, f"changed since the {self.kind} started: {_abbreviate_changes(changes)}", undo)


def has_finished_run(folder: Path) -> bool:
    """Return whether a study's folder has a finished run. A simulated run is a JSON file, and any other run is a folder."""
    return any((path.suffix == ".json" and path.is_file()) or completed_verdict(path) for path in folder.glob("[0-9]*"))


def stored_verdict(folder: Path) -> Verdict | None:
    """Return the verdict of the run in this folder, or None if it is missing or damaged."""
    try:
        return Verdict.from_json((folder / "verdict.json").read_text(encoding="utf-8"))
    except (FileNotFoundError, NotADirectoryError, ValueError):
        return None


def completed_verdict(folder: Path) -> Verdict | None:
    """Return the verdict of the run in this folder, or None if the run is missing, damaged or was not completed."""
    verdict = stored_verdict(folder)
    return verdict if verdict and verdict.status == "completed" else None


def _add_field_defaults(experiment: dict[str, Any]) -> dict[str, Any]:
    """Add the defaults of newer fields to a stored experiment."""
    with contextlib.suppress(ValidationError):
        return Experiment.model_validate_json(json.dumps(experiment)).model_dump(mode="json")
    return experiment


def _describe_differences(before: Any, now: Any, path: str = "") -> Iterator[str]:
    """Describe each changed field with both of its values."""
    if isinstance(before, dict) and isinstance(now, dict):
        for name in dict.fromkeys([*before, *now]):
            yield from _describe_differences(before.get(name), now.get(name), f"{path}.{name}" if path else name)
    elif before != now and path not in DESCRIPTIVE_FIELDS:
        yield f"{path} was {json.dumps(before)}, is {json.dumps(now)}"


def _abbreviate_changes(changes: Sequence[str]) -> str:
    hidden = len(changes) - CHANGES_SHOWN_MAX
    return "; ".join([*changes[:CHANGES_SHOWN_MAX], *([f"and {hidden} more"] if hidden > 0 else [])])
