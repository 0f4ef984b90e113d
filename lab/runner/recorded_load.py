"""Starts and stops the users' requests, and records each change in the run's history."""

from contextlib import suppress
from typing import NamedTuple

from lab.core.errors import LabError
from lab.core.protocols import LoadGenerator
from lab.history.recorder import Recorder

_REASON_CHARACTERS_MAX = 300


class _RunningProfile(NamedTuple):
    name: str
    start_event_id: int


class RecordedLoad:
    """Runs one Locust profile at a time: "steady", or "flood" for a burst of log lines."""

    def __init__(self, generator: LoadGenerator, recorder: Recorder) -> None:
        self.generator = generator
        self._recorder = recorder
        self._running: _RunningProfile | None = None

    def start(self, profile: str, duration_s: float, cause: int | None) -> None:
        """Replace the running profile. `cause` is the id of the event that has led to this."""
        self._record_stop(cause)  # The generator stops the old profile when it starts the new one.
        self.generator.start(profile, duration_s)
        event = self._recorder.record("locust", cause=cause, change="start", profile=profile)
        self._running = _RunningProfile(profile, event)

    def stop(self) -> None:
        """Stop the load. A failure is only recorded, because the run must go on to clean up."""
        try:
            self.generator.stop()
        except Exception as error:  # noqa: BLE001  # At worst, Locust runs on until the lab exits.
            self._record_failed_stop(error)
        else:
            self._record_stop(cause=None)

    def _record_failed_stop(self, error: Exception) -> None:
        reason = f"{type(error).__name__}: {error}"[:_REASON_CHARACTERS_MAX]
        with suppress(LabError):
            self._recorder.record("locust", change="stop", profile="", reason=reason)

    def _record_stop(self, cause: int | None) -> None:
        """Record the end of the running profile. A full disk must not stop a run's clean-up."""
        if self._running is None:
            return

        if cause is None:
            cause = self._running.start_event_id
        with suppress(LabError):
            self._recorder.record("locust", cause=cause, change="stop", profile=self._running.name)
        self._running = None
