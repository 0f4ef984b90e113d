"""Defines the record of a run's *sizing*, in which `lab.sizing` fits the run to the machine.

The sizing gives each node a *cap*, the most CPU that it may use. The cap is a *multiple* of the
node's use at rest. The history stores the record among the settings with which the steady phase
ended (lab/sizing/README.md).
"""

from collections.abc import Mapping
from dataclasses import astuple, dataclass
from enum import Enum, auto
from pathlib import Path
from typing import Any, Self

from pydantic import BaseModel, ValidationError

from lab.core.formatting import number
from lab.core.nodes import pods_weight_ratio
from lab.core.stored import open_stored
from lab.history.format_1 import Upgrader
from lab.history.reader import parse_event


@dataclass(frozen=True, slots=True)
class CpuCaps:
    """Holds the caps of each app node, the core node and each Consul server. 0 means no cap."""

    app_cap_cores: float
    core_cap_cores: float = 0.0
    consul_cap_cores: float = 0.0


def format_caps(caps: CpuCaps | None) -> str:
    """Return the caps in the order of their fields, such as "0.22, 0.4, none"."""
    if caps is None:
        return "none"
    return ", ".join(number(cores) if cores else "none" for cores in astuple(caps))


class SizingFigures(BaseModel, frozen=True):
    """Holds the caps, and the CPU use that was measured under them in the steady phase.

    Attributes:
        asked_multiple: `shape.cap_multiple`, or the lower multiple that fitted the machine.
        achieved_multiple: an app node's cap divided by its measured use.
        fixed: whether the run kept the caps of another run.
        line_cpu_s: the CPU time that the shipper needs for one log line.
        planned_flood_s: how long the shippers should need for their backlog under these caps.
    """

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
    """Holds the cap of a node or a Consul server, and the cores that it is pinned to."""

    cap_cores: float = 0.0
    period_s: float = 0.0
    cpus: tuple[int, ...] = ()


class MachineCheck(BaseModel, frozen=True):
    """Holds the limits as they were read back from the cgroups.

    The last two fields are the kubelet's share of CPU on a full node, if the run measured that.
    """

    nodes: dict[str, NodeLimits] = {}
    system_cpu_share: float | None = None
    share_from_earlier_run: bool | None = None


class Inheritance(Enum):
    """Says what a run takes from the run that it is compared with."""

    NOTHING = auto()  # It sizes its nodes as a single run does.
    MULTIPLE = auto()  # It has its own caps at the other run's multiple, and an equally long flood.
    CAPS = auto()  # It has the caps and the backlog of the other run.


class SizingRecord(BaseModel, frozen=True):
    """Holds the result of a run's sizing. Runs that are compared start from the same record.

    Args:
        caps: a run that starts from a record with caps keeps them.
        sizing: the use that was measured under the caps.
        machine_check: the limits that were read back.
        cpu_weights: the CPU weights in an app node, by cgroup.
        calibrated_values: the values for this machine by field, such as `workload.backlog_s`.
        corrections: the calibrated values that changed the experiment.
        correction_reasons: a clause that explains each correction.
        caps_host_work_ms: the machine's speed at the time when another run set the caps.
        caps_flood_host_work_ms: the machine's speed in the flood of that other run.
        caps_core_node_work_ms: the speed of the core node's own cores in that flood.
        control_flood_slowdown: how many times as slow that run was in its flood as before it.
        is_compared: whether this run's result is compared with that of another run.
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
    caps_core_node_work_ms: float | None = None
    control_flood_slowdown: float | None = None
    is_compared: bool = False

    @property
    def inheritance(self) -> Inheritance:
        """Return what a run takes that starts from this record."""
        if self.caps:
            return Inheritance.CAPS
        return Inheritance.MULTIPLE if self.sizing else Inheritance.NOTHING

    @property
    def pods_weight_ratio(self) -> float | None:
        """Return the pods' CPU weight as a multiple of the kubelet's, if the weights were read."""
        if not self.cpu_weights:
            return None
        return pods_weight_ratio(self.cpu_weights)

    @classmethod
    def from_settings(cls, settings: Mapping[str, Any]) -> Self:
        """Read the record from a history's settings. A damaged field counts as missing."""
        try:
            return cls.model_validate(settings)
        except ValidationError as error:
            damaged = {problem["loc"][0] for problem in error.errors()}
            intact = {name: value for name, value in settings.items() if name not in damaged}
            return cls.model_validate(intact)

    def to_settings(self) -> dict[str, Any]:
        """Return the fields for the history. Before the sizing, there are none."""
        return self.model_dump(mode="json", exclude_none=True, exclude_unset=True)


def read_sizing(history_file: Path) -> tuple[SizingRecord, float]:
    """Return a stored run's record, and the end of its steady phase or else 0.

    Unlike `History.read`, this parses only the header and the phases up to the steady one.
    """
    settings: dict[str, Any] = {}
    steady_end_s = 0.0

    upgrader = Upgrader()
    with open_stored(history_file) as file:
        for number, line in enumerate(file):
            if number > 0 and b'"phase"' not in line:
                continue
            (event,) = upgrader.upgrade([parse_event(line)])
            if event.kind != "phase":
                continue

            settings = event.get("settings") or settings
            if (event["phase"], event["state"]) == ("steady", "end"):
                steady_end_s = event.at_s
                break

    return SizingRecord.from_settings(settings), steady_end_s
