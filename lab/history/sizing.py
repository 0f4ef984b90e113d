"""Defines the record of a run's sizing. The history stores its fields among the settings with which the steady phase ended."""

import json
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Self

from pydantic import BaseModel, ValidationError

from lab.core.stored import open_stored


@dataclass(frozen=True, slots=True)
class CpuCaps:
    """Holds the CPU caps of an app node, of the core node and of each Consul server, in cores. A cap of 0 is none."""

    app_cap_cores: float
    core_cap_cores: float = 0.0
    consul_cap_cores: float = 0.0


class SizingFigures(BaseModel, frozen=True):
    """Holds the caps and the steady use under them. They are `fixed` if the run kept the caps of another one."""

    app_cap_cores: float = 0.0
    core_cap_cores: float = 0.0
    consul_cap_cores: float = 0.0
    app_use_cores: float = 0.0
    core_use_cores: float = 0.0
    consul_use_cores: float = 0.0
    consul_leader_use_cores: float = 0.0
    asked_multiple: float = 0.0
    achieved_multiple: float = 0.0
    core_throttled_share: float = 0.0
    fixed: bool = False
    line_cpu_s: float | None = None
    planned_flood_s: float | None = None


class NodeLimits(BaseModel, frozen=True):
    """Holds the limits of a node or a Consul server, as its cgroup has them."""

    cap_cores: float = 0.0
    period_s: float = 0.0
    cpus: tuple[int, ...] = ()


class MachineCheck(BaseModel, frozen=True):
    """Holds the limits that were read back. Only older histories have the kubelet's share of CPU on a full node."""

    nodes: dict[str, NodeLimits] = {}
    system_cpu_share: float | None = None
    share_from_earlier_run: bool | None = None


class SizingRecord(BaseModel, frozen=True):
    """Holds the result of a run's sizing. A run that is compared with that one starts from the same record.

    Args:
        caps: those of the nodes. A run that starts from a record with caps keeps them.
        sizing: the use that was measured under the caps.
        machine_check: the limits that were read back.
        cpu_weights: the weights in an app node, by cgroup.
        calibrated_values: the values for this machine by field, such as `workload.backlog_s`.
        corrections: those of them that changed the experiment.
        correction_reasons: a clause for each change.
        caps_host_work_ms: the machine's speed when another run set the caps.
        caps_flood_host_work_ms: its speed in that run's flood.
        control_flood_slowdown: how many times as slow that run was in its flood as before it.
        is_compared: the result is compared with that of another run.
    """

    caps: CpuCaps | None = None
    sizing: SizingFigures | None = None
    machine_check: MachineCheck | None = None
    cpu_weights: dict[str, float] = {}
    calibrated_values: dict[str, int | float] = {}
    corrections: dict[str, int | float] = {}
    correction_reasons: list[str] = []
    caps_host_work_ms: float | None = None
    caps_flood_host_work_ms: float | None = None
    control_flood_slowdown: float | None = None
    is_compared: bool = False

    @property
    def values_for_machine(self) -> dict[str, int | float]:
        """Return `calibrated_values`. Older histories have only the corrections."""
        return self.calibrated_values or self.corrections

    @classmethod
    def from_settings(cls, settings: Mapping[str, Any]) -> Self:
        """Read the record from a history's settings. A damaged field counts as missing."""
        try:
            return cls.model_validate(settings)
        except ValidationError as error:
            damaged = {problem["loc"][0] for problem in error.errors()}
            return cls.model_validate({name: value for name, value in settings.items() if name not in damaged})

    def to_settings(self) -> dict[str, Any]:
        """Return the fields for the history, which are none before the sizing."""
        return self.model_dump(mode="json", exclude_none=True, exclude_unset=True)


def read_sizing(history_file: Path) -> tuple[SizingRecord, float]:
    """Return a stored run's record and the end of its steady phase, which is 0 if it has none. The rest of the history is not read."""
    settings: dict[str, Any] = {}
    with open_stored(history_file) as lines:
        for event in (json.loads(line) for line in lines if b'"phase"' in line):
            settings = event.get("settings") or settings
            if (event.get("phase"), event.get("state")) == ("steady", "end"):
                return SizingRecord.from_settings(settings), event.get("at_s", 0.0)
    return SizingRecord.from_settings(settings), 0.0
