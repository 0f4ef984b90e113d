"""Loads the experiment of each run of a study.

A study can be continued after an update of the lab, which may have changed a built-in experiment.
The study then keeps the version that it began with, which its folder stores. A user's own file is
never replaced in this way, so that `Study` notices an edit and refuses to continue.
"""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, Self

from lab.core.errors import Refused
from lab.experiments.experiment import Experiment
from lab.experiments.load import ExperimentSource, is_builtin, load_experiment
from lab.experiments.overrides import overridden_by, parse_override
from lab.studies.study import DAMAGED_RECORD_ERRORS, PLAN_FILE, has_finished_run
from lab.studies.sweep.plan import StudyPlan, Variant

RENAMED_EXPERIMENTS = {"ordered-flood": "log-burst"}
"""A stored study may name its built-in experiment by one of these keys."""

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

    def with_stored_experiments(
        self, plan: StudyPlan, variants: Sequence[Variant], folder: Path
    ) -> Self:
        """Return a loader for the stored experiments in `folder` if they differ, or else `self`."""
        name = self.source.name
        texts = _read_stored_experiments(plan, variants, folder)
        stored = {settings: ExperimentSource(name, text) for settings, text in texts.items()}
        if not stored or self._equals_today(stored):
            return self
        return replace(self, stored=stored)

    def load(self, settings: Sequence[str]) -> Experiment:
        """Return the experiment with these settings, which begin with those of a variant.

        Raises:
            Refused: the result is not a valid experiment.
        """
        all_settings = overridden_by(self.changes, settings)
        variant_settings = self._find_stored_variant(settings)
        if variant_settings is None:
            return load_experiment(self.source, all_settings)

        # A stored experiment already contains the changes and the settings of its variant.
        extra_settings = settings[len(variant_settings) :]
        experiment = load_experiment(self.stored[variant_settings], extra_settings)
        overridden = tuple(parse_override(setting).location for setting in all_settings)
        return experiment.with_load_record(replace(experiment.load_record, overridden=overridden))

    def _find_stored_variant(self, settings: Sequence[str]) -> Settings | None:
        """Return the stored variant that has the most of these settings, from their start.

        For example, `("workload.pods=40", "outage_s=95")` belongs to `("workload.pods=40",)`.
        """
        prefixes = [prefix for prefix in self.stored if tuple(settings[: len(prefix)]) == prefix]
        return max(prefixes, key=len, default=None)

    def _equals_today(self, stored: Mapping[Settings, ExperimentSource]) -> bool:
        try:
            return all(
                load_experiment(source).model_dump() == self.load(settings).model_dump()
                for settings, source in stored.items()
            )
        except Refused:  # Settings that fitted the stored version may not fit today's.
            return False


def _read_stored_experiments(
    plan: StudyPlan, variants: Sequence[Variant], folder: Path
) -> dict[Settings, str]:
    """Return each variant's built-in experiment as the study began with it, if it has begun."""
    try:
        if not (is_builtin(plan.experiment) and has_finished_run(folder)):
            return {}
        record = json.loads((folder / PLAN_FILE).read_text(encoding="utf-8"))
        if not _is_same_study(record, plan):
            return {}
        return texts_from_record(record, variants)
    except (OSError, *DAMAGED_RECORD_ERRORS):
        return {}  # `Study` reports the damage, the old format, or the other variants.


def _is_same_study(record: Mapping[str, Any], plan: StudyPlan) -> bool:
    stored_name = RENAMED_EXPERIMENTS.get(record["experiment"], record["experiment"])
    return stored_name == plan.experiment and tuple(record["changes"]) == plan.changes


def texts_from_record(
    record: Mapping[str, Any], variants: Sequence[Variant]
) -> dict[Settings, str]:
    """Return each variant's experiment in the content of `PLAN_FILE`."""
    by_title = record["experiments"]
    return {
        variant.settings: json.dumps(by_title[variant.title], indent=1, ensure_ascii=False)
        for variant in variants
    }
