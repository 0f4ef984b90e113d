"""Defines what the runner expects of the three things that work in the background of a run.

* A *probe* is asked for measurements at a fixed interval (`lab.probes`).
* A *watch* reports events as they happen, such as the eviction of a pod (`lab.probes`).
* A *load generator* sends the users' requests (`lab.workload`).
"""

import threading
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Protocol

from lab.core.reasons import ReasonCode


@dataclass(frozen=True, slots=True)
class Reading:
    """Holds one measured value, or None and the reason why the value is missing.

    Args:
        series: the name of what was measured, such as `lease_gap_s`.
        target: where it was measured, such as the name of a node.
        value: the result, or None if the measurement failed.
        reason: why the value is missing, for people to read.
        span_s: the start and end of a measurement that ran in the background, on the system's
            monotonic clock.
        code: the reason as verdicts read it. Without a code, the lab derives one from `reason`.
        step: the step that failed, if the measurement has several.
    """

    series: str
    target: str
    value: float | None
    reason: str | None = None
    span_s: tuple[float, float] | None = field(default=None, compare=False)
    code: ReasonCode | None = field(default=None, compare=False)
    step: str | None = field(default=None, compare=False)


class Probe(Protocol):
    """Takes a measurement that changes nothing, once in every `interval_s`.

    Each probe has its own thread, so a slow probe delays no other.
    """

    @property
    def name(self) -> str: ...
    @property
    def interval_s(self) -> float: ...
    @property
    def timeout_s(self) -> float: ...

    def sample(self) -> Sequence[Reading]:
        """Measure once, and return the readings of any number of series within `timeout_s`.

        This method never raises. A failed measurement is a `Reading` without a value.
        """


Emit = Callable[[str, dict[str, Any]], None]
"""A watch calls `emit(kind, fields)` from its own thread to add an event to the history."""


class Watch(Protocol):
    """Streams events from the cluster, and reconnects by itself if the stream breaks."""

    @property
    def name(self) -> str: ...

    def run(self, emit: Emit, stop: threading.Event) -> None:
        """Emit events until `stop` is set, and then return within 2 s."""


class LoadGenerator(Protocol):
    """Runs the users' traffic and other clients, each in a process group of its own.

    A *profile* is a pattern of requests: `steady` requests pages, and `flood` adds a log burst.
    """

    def start(self, profile: str, duration_s: float) -> None:
        """Stop the running profile, and start `profile` for `duration_s`."""

    def start_backlog(
        self, lines: int, duration_s: float, nodes: Mapping[str, float] | None = None
    ) -> None:
        """Make the pods write this many extra log lines within `duration_s`, beside the profile.

        With `nodes`, only the pods of these nodes write, and each node gets equally many lines.
        The values are the nodes' shares of all pods.
        """

    def stop_backlog(self) -> None:
        """Stop the writing of extra lines, if it is still going on."""

    def stop(self) -> None:
        """Stop all processes that are running, and wait for them to exit."""

    def problem(self) -> str | None:
        """Return why a process exited early, or None if none did."""
