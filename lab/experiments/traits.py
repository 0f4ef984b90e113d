"""Defines the traits that each field of an experiment declares, and reads them.

An experiment can run on kind, on an existing cluster or in the simulator, but only kind supports
every field. Each field therefore says where it works, and whether it changes the steady load:

    pods: Annotated[int, Traits(simulated=True, calibration=True)]

The back ends and the sizing read these traits, so they need no lists of fields of their own.
"""

import functools
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from pydantic import BaseModel
from pydantic.fields import FieldInfo


@dataclass(frozen=True, slots=True, kw_only=True)
class Traits:
    """Says where a field works. Every field of an experiment must have this annotation.

    Args:
        simulated: whether the simulator accepts any value. Otherwise it accepts only the default.
        calibration: whether a node's steady CPU use depends on the value. If so, only a run with
            the value of `cascade` can calibrate the machine.
        needs_kind: why an existing cluster accepts only the default, or None if it accepts any
            value.
    """

    simulated: bool
    calibration: bool = False
    needs_kind: str | None = None


SIMULATED = Traits(simulated=True)
NOT_SIMULATED = Traits(simulated=False)


@dataclass(frozen=True, slots=True)
class FieldSetting:
    """Holds one field of an experiment with its value. `path` is dotted, as in `workload.pods`."""

    path: str
    value: Any
    default: Any
    traits: Traits

    @property
    def is_default(self) -> bool:
        return bool(self.value == self.default)


def iter_settings(model: BaseModel, prefix: str = "") -> Iterator[FieldSetting]:
    """Yield every field of an experiment, or of one of its groups.

    A list counts as one field, and so does a group that has traits of its own.

    Raises:
        TypeError: a field has no `Traits`.
    """
    for name, field in type(model).model_fields.items():
        path = prefix + name
        value = getattr(model, name)
        traits = _find_traits(field)

        if traits is not None:
            yield FieldSetting(path, value, _default_of(field), traits)
        elif isinstance(value, BaseModel):
            yield from iter_settings(value, prefix=f"{path}.")
        else:
            raise TypeError(f"the field {path} has no Traits annotation")


def _find_traits(field: FieldInfo) -> Traits | None:
    for annotation in field.metadata:
        if isinstance(annotation, Traits):
            return annotation
    return None


@functools.cache  # Pydantic inspects the default's factory on each call.
def _default_of(field: FieldInfo) -> object:
    return field.get_default(call_default_factory=True)


def calibration_key(model: BaseModel) -> str:
    """Return a text that is equal for experiments with the same steady load.

    The text lists the fields that affect the calibration: `workload.pods=10 ...`.
    """
    pairs = []
    for setting in iter_settings(model):
        if not setting.traits.calibration:
            continue
        # A written 1.0 must give the same text as a default of 1.
        value = f"{setting.value:.12g}" if isinstance(setting.value, float) else setting.value
        pairs.append(f"{setting.path}={value}")
    return " ".join(pairs)
