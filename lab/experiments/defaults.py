"""Finds the overrides that return settings of an experiment to their defaults.

The simulator and existing clusters accept only the default of some fields. When they refuse an
experiment, the error suggests these overrides as `--set` options.
"""

from collections.abc import Sequence

from pydantic import BaseModel

from lab.core.errors import Refused
from lab.experiments.experiment import Experiment
from lab.experiments.fields import as_yaml
from lab.experiments.load import ExperimentSource, load_experiment
from lab.experiments.traits import FieldSetting


def overrides_to_defaults(experiment: Experiment, settings: Sequence[FieldSetting]) -> list[str]:
    """Return an override for each setting, such as `["vault.storage=consul"]`.

    The list is empty if the experiment would be invalid with these defaults.
    """
    overrides = [override_to_default(setting) for setting in settings]

    # Other fields may need the current values, so try the overrides before suggesting them.
    source = ExperimentSource("with defaults", experiment.model_dump_json())
    try:
        load_experiment(source, overrides)
    except Refused:
        return []
    return overrides


def override_to_default(setting: FieldSetting) -> str:
    """Return the override that gives one setting its default, such as `vault.storage=consul`."""
    if isinstance(setting.default, BaseModel):
        return f"{setting.path}={{}}"  # In an empty group, every field has its default.
    return f"{setting.path}={as_yaml(setting.default)}"
