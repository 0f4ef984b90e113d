"""Defines `Experiment`: the fields of `lab.experiments.model`, checked against each other.

An experiment also remembers how it was loaded: which fields the user has set, and what the user
should be told about them.
"""

from collections.abc import Iterable
from dataclasses import dataclass, field, replace

from pydantic import PrivateAttr, ValidationInfo, model_validator

from lab.experiments.consistency import check_consistency
from lab.experiments.fault_times import set_default_heals
from lab.experiments.model import ExperimentFields


@dataclass(frozen=True, slots=True)
class _ValueOrigin:
    """Records how an experiment was loaded.

    The fields are not compared, so that experiments with equal values are always equal.
    """

    user_set: frozenset[str] = field(default=frozenset(), compare=False)
    notices: tuple[str, ...] = field(default=(), compare=False)


class Experiment(ExperimentFields):
    """An experiment has four phases: steady, outage, flood and recovery."""

    _origin: _ValueOrigin = PrivateAttr(_ValueOrigin())

    @model_validator(mode="after")
    def _complete_and_check(self, info: ValidationInfo) -> "Experiment":
        set_default_heals(self.faults, self.outage_s)

        known_links = info.context["links"] if info.context else None
        check_consistency(self, known_links)
        return self

    @property
    def user_set(self) -> frozenset[str]:
        """Return the paths of the overridden fields, such as `shape.cap_multiple`.

        The lab never adapts these fields to the machine. The paths survive `model_copy`, but are
        not stored with the run.
        """
        return self._origin.user_set

    def with_user_set(self, paths: Iterable[str]) -> "Experiment":
        """Return a copy in which `user_set` has these paths."""
        copy = self.model_copy()
        copy._origin = replace(self._origin, user_set=frozenset(paths))
        return copy

    @property
    def notices(self) -> tuple[str, ...]:
        """Return a sentence for each consequence of the settings that the user may not expect."""
        return self._origin.notices

    def with_notice(self, notice: str) -> "Experiment":
        """Return a copy that has this sentence at the end of its `notices`."""
        copy = self.model_copy()
        copy._origin = replace(self._origin, notices=(*self.notices, notice))
        return copy
