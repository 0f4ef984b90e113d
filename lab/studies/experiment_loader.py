"""Loads the experiments of a study. A study of a built-in experiment keeps the version that it began with, which its folder stores."""

import json
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path

from lab.core.errors import Refused
from lab.experiments.experiment import Experiment
from lab.experiments.load import ALIASES, ExperimentSource, is_builtin, load_experiment
from lab.experiments.traits import iter_settings
from lab.runner.folder import EXPERIMENT_FILE
from lab.studies.study import PLAN_FILE, has_finished_run
from lab.studies.sweep.plan import PlannedRun, StudyPlan, Variant


@dataclass(frozen=True, slots=True)
class ExperimentLoader:
    """Applies the settings of a run to the study's experiment.

    Args:
        source: the experiment as it is written today.
        changes: `FIELD=VALUE` settings for all runs.
        stored: the experiment of each variant by its settings, if the study began with another version of a built-in experiment.
    """

    source: ExperimentSource
    changes: Sequence[str] = ()
    stored: Mapping[tuple[str, ...], ExperimentSource] = field(default_factory=dict)

    def continuing(self, plan: StudyPlan, variants: Sequence[Variant], folder: Path) -> "ExperimentLoader":
        """Return the loader with which this plan continues the study in `folder`. A user's own file is never replaced, so that `Study`
        notices an edit.
        """
        try:
            texts = _stored_texts(plan, variants, folder) if is_builtin(plan.experiment) and has_finished_run(folder) else {}
        except (OSError, ValueError, TypeError, LookupError, AttributeError):  # `Study` reports the damage, or the other arguments.
            return self
        stored = {settings: ExperimentSource(self.source.name, text) for settings, text in texts.items()}
        with suppress(Refused):  # Settings that fitted the stored version may not fit today's.
            if all(load_experiment(source).model_dump() == self.load(settings).model_dump() for settings, source in stored.items()):
                return self
        return replace(self, stored=stored)

    def load(self, settings: Sequence[str]) -> Experiment:
        """Return the experiment with these settings, which begin with those of a variant.

        Raises:
            Refused: it is not a valid experiment.
        """
        applied = max((known for known in self.stored if tuple(settings[: len(known)]) == known), key=len, default=None)
        if applied is None:
            return load_experiment(self.source, [*self.changes, *settings])
        experiment = load_experiment(self.stored[applied], settings[len(applied) :])
        fields = tuple(f"{setting.partition('=')[0].strip()}." for setting in (*self.changes, *settings))
        return experiment.with_user_set(setting.path for setting in iter_settings(experiment) if f"{setting.path}.".startswith(fields))


def _stored_texts(plan: StudyPlan, variants: Sequence[Variant], folder: Path) -> dict[tuple[str, ...], str]:
    """Return the stored experiment of each variant by its settings, or nothing if the folder has another experiment or other changes."""
    stored = json.loads((folder / PLAN_FILE).read_text(encoding="utf-8"))
    names = {ALIASES.get(name, name) for name in (stored["experiment"], plan.experiment)}
    if len(names) > 1 or tuple(stored["changes"]) != plan.changes:
        return {}
    if "experiments" in stored:
        return {variant.settings: json.dumps(stored["experiments"][variant.title], indent=1, ensure_ascii=False) for variant in variants}
    files = {variant.settings: folder / PlannedRun(1, variant).folder / EXPERIMENT_FILE for variant in variants}  # This is format 1.
    return {settings: file.read_text(encoding="utf-8") for settings, file in files.items() if file.is_file()}
