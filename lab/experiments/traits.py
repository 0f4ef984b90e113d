"""Defines the traits that each field of an experiment declares: whether it is simulated, affects the calibration, or needs kind."""

import functools
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from pydantic import BaseModel
from pydantic.fields import FieldInfo


@dataclass(frozen=True, slots=True, kw_only=True)
class Traits:
    """Every field must have this annotation, as in `pods: Annotated[int, Traits(simulated=True, calibration=True)]`.

    Args:
        simulated: the simulator accepts any value. If False, it accepts only the default.
        calibration: the steady CPU use of a node depends on the value, so only a run with the value of `cascade` can calibrate.
        needs_kind: the reason why an existing cluster accepts only the default, or None if it accepts any value.
    """

    simulated: bool
    calibration: bool = False
    needs_kind: str | None = None


SIMULATED = Traits(simulated=True)
NOT_SIMULATED = Traits(simulated=False)


@dataclass(frozen=True, slots=True)
class Setting:
    """Holds a field of an experiment with its value. `path` is written as for `--set`."""

    path: str
    value: Any
    default: Any
    traits: Traits

    @property
    def is_default(self) -> bool:
        """Return whether the field has its default value."""
        return bool(self.value == self.default)


def iter_settings(model: BaseModel, prefix: str = "") -> Iterator[Setting]:
    """Yield every field of an experiment, or of one of its groups. A list, or a group with its own traits, counts as one field.

    Raises:
        TypeError: a field has no `Traits`.
    """
    for name, field in type(model).model_fields.items():
        value = getattr(model, name)
        traits = next((item for item in field.metadata if isinstance(item, Traits)), None)
        if traits is None and isinstance(value, BaseModel):
            yield from iter_settings(value, f"{prefix}{name}.")
            continue
        if traits is None:
            raise TypeError(f"the field {prefix}{name} has no Traits annotation")
        yield Setting(prefix + name, value, _default_of(field), traits)


@functools.cache
def _default_of(field: FieldInfo) -> object:
    """Look a default up only once, because Pydantic inspects its factory each time."""
    return field.get_default(call_default_factory=True)


def calibration_key(model: BaseModel) -> str:
    """Return a text that is equal for experiments that have the same steady load."""
    values = {setting.path: setting.value for setting in iter_settings(model) if setting.traits.calibration}
    return " ".join(f"{path}={value:.12g}" if isinstance(value, float) else f"{path}={value}" for path, value in values.items())
