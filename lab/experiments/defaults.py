"""Finds the overrides that return settings of an experiment to their defaults."""

from collections.abc import Sequence

from pydantic import BaseModel

from lab.core.errors import Refused
from lab.experiments.experiment import Experiment
from lab.experiments.fields import as_yaml
from lab.experiments.load import ExperimentSource, load_experiment
from lab.experiments.traits import Setting


def overrides_to_defaults(experiment: Experiment, settings: Sequence[Setting]) -> list[str]:
    """Return `FIELD=DEFAULT` for each of these settings, or nothing if the experiment would be invalid with them."""
    overrides = [f"{setting.path}={_default_as_yaml(setting)}" for setting in settings]
    source = ExperimentSource("with defaults", experiment.model_dump_json())
    try:
        load_experiment(source, overrides)
    except Refused:
        return []
    return overrides


def _default_as_yaml(setting: Setting) -> str:
    return "{}" if isinstance(setting.default, BaseModel) else as_yaml(setting.default)
