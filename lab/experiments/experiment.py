"""Defines `Experiment`: the fields of `lab.experiments.model`, checked against each other.

An experiment also remembers how it was loaded: where each value was written, and what the user
should be told about them.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from pydantic import PrivateAttr, ValidationInfo, model_validator

from lab.experiments.consistency import check_consistency
from lab.experiments.fault_times import set_default_heals
from lab.experiments.locations import Location, find_origin, overlaps, parse_location
from lab.experiments.model import ExperimentFields
from lab.experiments.remedies import without_remedies


@dataclass(frozen=True, slots=True)
class LoadRecord:
    """Records how an experiment was loaded.

    The fields are not compared, so that experiments with equal values are always equal.
    """

    origins: Mapping[Location, str] = field(default_factory=dict, compare=False)
    overridden: tuple[Location, ...] = field(default=(), compare=False)
    notices: tuple[str, ...] = field(default=(), compare=False)
    fixes: tuple[str, ...] = field(default=(), compare=False)  # The names given to `--fix`


class Experiment(ExperimentFields):
    """An experiment has four phases: steady, outage, flood and recovery."""

    _record: LoadRecord = PrivateAttr(LoadRecord())

    @model_validator(mode="before")
    @classmethod
    def _replace_remedies(cls, fields: Any, info: ValidationInfo) -> Any:
        if not isinstance(fields, dict):
            return fields
        return without_remedies(fields, is_stored=not info.context)

    @model_validator(mode="after")
    def _complete_and_check(self, info: ValidationInfo) -> "Experiment":
        set_default_heals(self.faults, self.outage_s)

        known_links = info.context["links"] if info.context else None
        check_consistency(self, known_links)
        return self

    @property
    def load_record(self) -> LoadRecord:
        """Return how this was loaded. That survives `model_copy`, but is not stored with a run."""
        return self._record

    def with_load_record(self, record: LoadRecord) -> "Experiment":
        copy = self.model_copy()
        copy._record = record
        return copy

    def is_set_by_option(self, path: str) -> bool:
        """Return whether an option such as `--set` has set this field, or a part of it."""
        return overlaps(parse_location(path), self._record.overridden)

    def origin_of(self, path: str) -> str:
        """Return where a field was written, such as `line 12` or `--set workload.pods=40`."""
        return find_origin(parse_location(path), self._record.origins)

    @property
    def notices(self) -> tuple[str, ...]:
        """Return a sentence for each consequence of the settings that the user may not expect."""
        return self._record.notices
