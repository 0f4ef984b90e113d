"""Starts and stops the users' requests, and records each change in the run's history."""

from contextlib import suppress
from typing import NamedTuple

from lab.core.errors import LabError
from lab.core.protocols import LoadGenerator
from lab.history.recorder import Recorder


class _RunningProfile(NamedTuple):
    name: str
    start_event: int


class RecordedLoad:
    """Runs one Locust profile at a time: "steady", or "flood" for a burst of log lines."""

    def __init__(self, generator: LoadGenerator, recorder: Recorder) -> None:
        self.generator = generator
        self._recorder = recorder
        self._running: _RunningProfile | None = None

    def start(self, profile: str, duration_s: float, cause: int | None) -> None:
        """Replace the running profile. `cause` is the event that has led to the change."""
        self._record_stop(cause)
        self.generator.start(profile, duration_s)
        event = self._recorder.record("locust", cause=cause, change="start", profile=profile)
        self._running = _RunningProfile(profile, event)

    def stop(self) -> None:
        """Stop the load. A failure is only recorded, because the run must go on to clean up."""
        try:
            self.generator.stop()
        except Exception as error:  # noqa: BLE001  # Locust also ends when the lab exits.
            reason = f"{type(error).__name__}: {error}"
            with suppress(LabError):
                self._recorder.record("locust", change="stop", profile="", reason=reason[:300])
        else:
            self._record_stop(cause=None)

    def _record_stop(self, cause: int | None) -> None:
        if self._running is None:
            return

        if cause is None:
            cause = self._running.start_event
        with suppress(LabError):
            self._recorder.record("locust", cause=cause, change="stop", profile=self._running.name)
        self._running = None
