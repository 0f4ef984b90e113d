"""Lists the steps that a scenario file can use.

To add one, write a subclass of `Step` and add it here.
"""

from collections.abc import Mapping

from lab.shippers.scenarios.steps.long_lines import WriteLongLines, WriteOversizedLine
from lab.shippers.scenarios.steps.outages import CutOff, Reconnect, RefuseConnections
from lab.shippers.scenarios.steps.pods import (
    CrashContainer,
    DeletePods,
    ReplacePod,
    RunShortLivedPods,
)
from lab.shippers.scenarios.steps.rejections import ChangeFieldType, RejectRequestsStep, WriteBurst
from lab.shippers.scenarios.steps.restarts import KillShipperStep, UpdateShipper
from lab.shippers.scenarios.steps.side_effects import (
    RefuseOneOutput,
    WriteFromManyPods,
    WriteRejectedLine,
)
from lab.shippers.scenarios.steps.step import Step
from lab.shippers.scenarios.steps.topics import RecreateTopics
from lab.shippers.scenarios.steps.writing import FillLog, RotateLog, Write, WriteBacklog

_ALL: tuple[type[Step], ...] = (
    Write,
    WriteBacklog,
    WriteFromManyPods,
    WriteLongLines,
    WriteOversizedLine,
    FillLog,
    RotateLog,
    UpdateShipper,
    KillShipperStep,
    DeletePods,
    RunShortLivedPods,
    CrashContainer,
    ReplacePod,
    CutOff,
    RefuseConnections,
    RefuseOneOutput,
    RejectRequestsStep,
    Reconnect,
    RecreateTopics,
    ChangeFieldType,
    WriteBurst,
    WriteRejectedLine,
)
STEPS: Mapping[str, type[Step]] = {step.name: step for step in _ALL}
