"""Loads the experiment of each run of a study.

A study can be continued after an update of the lab, which may have changed a built-in experiment.
The study then keeps the version that it began with, which its folder stores. A user's own file is
never replaced in this way, so that `Study` notices an edit and refuses to continue.
"""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Self

from lab.core.errors import Refused
from lab.experiments.experiment import Experiment
from lab.experiments.load import ALIASES, ExperimentSource, is_builtin, load_experiment
from lab.experiments.traits import iter_settings
from lab.runner.folder import EXPERIMENT_FILE
from lab.studies.study import PLAN_FILE, has_finished_run
from lab.studies.sweep.plan import PlannedRun, StudyPlan, Variant, field_of

Settings = tuple[str, ...]
"""The `FIELD=VALUE` settings of a *variant*, one of the configurations that a study compares."""


@dataclass(frozen=True, slots=True)
class ExperimentLoader:
    """Applies the settings of a run to the study's experiment.

    Args:
        source: the experiment as it is written today.
        changes: `FIELD=VALUE` settings for all runs.
        stored: each variant's experiment as the study began with it. Empty if `source` applies.
    """

    source: ExperimentSource
    changes: Sequence[str] = ()
    stored: Mapping[Settings, ExperimentSource] = field(default_factory=dict)

    def continuing(self, plan: StudyPlan, variants: Sequence[Variant], folder: Path) -> Self:
        """Return a loader for the stored experiments in `folder` if they differ, or else `self`."""
        try:
            if not (is_builtin(plan.experiment) and has_finished_run(folder)):
                return self
            texts = _read_stored_experiments(plan, variants, folder)
        except (OSError, ValueError, TypeError, LookupError, AttributeError):
            return self  # `Study` reports the damage, or that the folder has other variants.

        name = self.source.name
        stored = {settings: ExperimentSource(name, text) for settings, text in texts.items()}
        return self if self._equals_today(stored) else replace(self, stored=stored)

    def load(self, settings: Sequence[str]) -> Experiment:
        """Return the experiment with these settings, which begin with those of a variant.

        Raises:
            Refused: the result is not a valid experiment.
        """
        # A run may add settings to those of its variant, so the variant is found as a prefix:
        # the run ("workload.pods=40", "outage_s=95") belongs to the variant ("workload.pods=40",).
        prefixes = [prefix for prefix in self.stored if tuple(settings[: len(prefix)]) == prefix]
        if not prefixes:
            return load_experiment(self.source, [*self.changes, *settings])

        # A stored experiment already contains the changes and the settings of its variant.
        applied = max(prefixes, key=len)
        experiment = load_experiment(self.stored[applied], settings[len(applied) :])
        return _mark_as_set_by_user(experiment, [*self.changes, *settings])

    def _equals_today(self, stored: Mapping[Settings, ExperimentSource]) -> bool:
        try:
            return all(
                load_experiment(source).model_dump() == self.load(settings).model_dump()
                for settings, source in stored.items()
            )
        except Refused:  # Settings that fitted the stored version may not fit today's.
            return False


def _mark_as_set_by_user(experiment: Experiment, settings: Sequence[str]) -> Experiment:
    """Mark the fields of these settings, and their subfields, as set by the user.

    The lab never adapts such a field to the machine, and a stored experiment lacks the marks.
    """
    prefixes = tuple(f"{field_of(setting).strip()}." for setting in settings)
    paths = [setting.path for setting in iter_settings(experiment)]
    return experiment.with_user_set(path for path in paths if f"{path}.".startswith(prefixes))


def _read_stored_experiments(
    plan: StudyPlan, variants: Sequence[Variant], folder: Path
) -> dict[Settings, str]:
    """Return each variant's stored experiment as text, or nothing if the study is another one."""
    stored = json.loads((folder / PLAN_FILE).read_text(encoding="utf-8"))
    stored_name = ALIASES.get(stored["experiment"], stored["experiment"])
    current_name = ALIASES.get(plan.experiment, plan.experiment)
    if stored_name != current_name or tuple(stored["changes"]) != plan.changes:
        return {}

    texts = {}
    for variant in variants:
        if "experiments" in stored:
            experiment = stored["experiments"][variant.title]
            texts[variant.settings] = json.dumps(experiment, indent=1, ensure_ascii=False)
        else:
            # In format 1 of the plan, only the folders of the runs have the experiment.
            file = folder / PlannedRun(1, variant).folder / EXPERIMENT_FILE
            if file.is_file():
                texts[variant.settings] = file.read_text(encoding="utf-8")
    return texts
