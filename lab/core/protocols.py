"""Defines the interfaces between the runner and its probes, watches and load generators."""

import threading
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Any, Protocol

from lab.core.reasons import ReasonCode


@dataclass(frozen=True, slots=True)
class Reading:
    """Holds one value of a series, or None and the reason why the value is missing.

    `span_s` has the start and the end of a measurement that ran in the background, on the system's monotonic clock. `code`
    is what verdicts read instead of the reason; without it, the lab chooses one by the text. `step` names the part that failed, if the
    measurement has several.
    """

    series: str
    target: str
    value: float | None
    reason: str | None = None
    span_s: tuple[float, float] | None = field(default=None, compare=False)
    code: ReasonCode | None = field(default=None, compare=False)
    step: str | None = field(default=None, compare=False)


class Probe(Protocol):
    """Takes a read-only measurement every `interval_s`.

    `sample` never raises and returns within `timeout_s`; a failed measurement is a `Reading` without a value. One call can return several
    series. Each probe has its own thread, so a slow one delays no other.
    """

    @property
    def name(self) -> str: ...
    @property
    def interval_s(self) -> float: ...
    @property
    def timeout_s(self) -> float: ...

    def sample(self) -> Sequence[Reading]: ...


Emit = Callable[[str, dict[str, Any]], None]
"""A watch calls `emit(kind, fields)` from its own thread to record an event."""


class Watch(Protocol):
    """Streams events from the cluster."""

    @property
    def name(self) -> str: ...

    def run(self, emit: Emit, stop: threading.Event) -> None:
        """Emit events until `stop` is set, then return within 2 s. A watch reconnects on its own."""


class LoadGenerator(Protocol):
    """Runs user traffic and other clients in separate processes, each with its own process group."""

    def start(self, profile: str, duration_s: float) -> None:
        """Start `profile` (steady or flood) for `duration_s`, and stop the running one."""

    def start_backlog(self, lines: int, duration_s: float) -> None:
        """Make the pods write this many extra log lines within `duration_s`, while the profile keeps running."""

    def stop_backlog(self) -> None:
        """Stop the writing of extra lines, if it is still going on."""

    def stop(self) -> None:
        """Stop the processes, if they are running, and wait for them."""

    def problem(self) -> str | None:
        """Return why a process exited early, if one did."""
