"""Runs the probes and watches of a run, and records what they measure.

A *probe* is asked for a sample at a fixed interval, and a *watch* reports changes by itself. Each
has its own thread, so that a slow one delays no other. A failure never ends a run: it is recorded
as a missing value with its reason.
"""

import math
import threading
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any

from lab.core.clock import Clock
from lab.core.errors import Aborted
from lab.core.protocols import Probe, Reading, Watch
from lab.core.reasons import ReasonCode, reason_fields
from lab.history.recorder import Recorder

LATE_AFTER_INTERVAL_SHARE = 0.2
"""A sample is marked as late if it starts this share of its interval after it was due. The lab
promises that 99 % of its samples are on time."""

STOP_CHECK_INTERVAL_S = 0.5
"""A waiting thread checks this often whether to stop. A longer interval delays the end of a run,
and a shorter one costs CPU."""

JOIN_TIMEOUT_S = 2.0
"""A watch must stop within this time. A probe gets this time in addition to its own time-out."""

WATCH_RESTART_DELAY_S = 1.0
"""A failed watch restarts after this delay, so it does not spin while the API server is down."""


@dataclass(frozen=True, slots=True)
class _Worker:
    thread: threading.Thread
    stop_timeout_s: float


class Sampling:
    """Runs the threads of all probes and watches, from `start` until `stop`.

    `samples` counts the samples that were due, and `samples_late` those that were late or skipped.
    """

    def __init__(
        self, probes: Sequence[Probe], watches: Sequence[Watch], recorder: Recorder, clock: Clock
    ) -> None:
        self.samples = 0
        self.samples_late = 0
        self._counts_lock = threading.Lock()
        self._clock = clock
        self._recorder = recorder
        self._stop = threading.Event()
        self._probe_names = [probe.name for probe in probes]
        self._workers: list[_Worker] = []

        for watch in watches:
            self._add_worker(f"watch-{watch.name}", partial(self._run_watch, watch), JOIN_TIMEOUT_S)

        for index, probe in enumerate(probes):
            # The offsets keep probes with the same interval from running all at once.
            offset_s = probe.interval_s * index / len(probes)
            work = partial(self._run_probe, probe, offset_s)
            stop_timeout_s = probe.timeout_s + STOP_CHECK_INTERVAL_S + JOIN_TIMEOUT_S
            self._add_worker(f"probe-{probe.name}", work, stop_timeout_s)

    def start(self) -> None:
        self._recorder.record("probes", names=self._probe_names)
        for worker in self._workers:
            worker.thread.start()

    def stop(self) -> list[str]:
        """Stop all threads, and return the names of those that did not stop in time."""
        self._stop.set()
        for worker in self._workers:
            was_started = worker.thread.ident is not None
            if was_started:
                worker.thread.join(worker.stop_timeout_s)
        return [worker.thread.name for worker in self._workers if worker.thread.is_alive()]

    def _add_worker(self, name: str, work: Callable[[], None], stop_timeout_s: float) -> None:
        thread = threading.Thread(target=work, name=name, daemon=True)
        self._workers.append(_Worker(thread, stop_timeout_s))

    def _run_watch(self, watch: Watch) -> None:
        while not self._stop.is_set():
            try:
                watch.run(self._recorder.emit, self._stop)
            except Exception as error:  # noqa: BLE001  # A watch that raises is restarted.
                reason = f"the watch raised {type(error).__name__}: {error}"[:300]
                sample = {"series": f"watch_{watch.name}", "target": "", "value": None}
                why_missing = reason_fields(reason, ReasonCode.PROBE_FAILED)
                self._recorder.emit("sample", {**sample, **why_missing})
            self._stop.wait(WATCH_RESTART_DELAY_S)

    def _run_probe(self, probe: Probe, offset_s: float) -> None:
        """Sample at fixed *ticks*, so that the time which a sample takes shifts no later one."""
        sampler = ProbeSampler(probe, self._recorder, self._clock)
        first_tick_s = self._clock.now_s() + offset_s
        tick = 0

        while True:
            due_s = first_tick_s + tick * probe.interval_s
            self._sleep_until(due_s)
            if self._stop.is_set():
                return

            is_late = self._clock.now_s() - due_s > LATE_AFTER_INTERVAL_SHARE * probe.interval_s
            try:
                sampler.sample(late=is_late)
            except Aborted:  # The history cannot be written, which the runner's thread reports.
                return

            next_tick = _next_tick(tick, self._clock.now_s() - first_tick_s, probe.interval_s)
            self._count_sample(is_late=is_late, skipped=next_tick - tick - 1)
            tick = next_tick

    def _count_sample(self, *, is_late: bool, skipped: int) -> None:
        with self._counts_lock:
            self.samples += 1 + skipped
            self.samples_late += skipped
            if is_late:
                self.samples_late += 1

    def _sleep_until(self, due_s: float) -> None:
        """Sleep until `due_s`, but wake up early if the sampling is stopped."""
        while not self._stop.is_set() and (remaining_s := due_s - self._clock.now_s()) > 0:
            self._clock.sleep(min(remaining_s, STOP_CHECK_INTERVAL_S))


def _next_tick(tick: int, elapsed_s: float, interval_s: float) -> int:
    """Return the tick to sample next. If tick 3 lasts until after tick 6, 4 and 5 are skipped."""
    last_passed_tick = math.floor(elapsed_s / interval_s)
    return max(tick + 1, last_passed_tick)


class ProbeSampler:
    """Takes samples from one probe. A sample has one reading for each series and target."""

    def __init__(self, probe: Probe, recorder: Recorder, clock: Clock) -> None:
        self.probe = probe
        self._clock = clock
        self._recorder = recorder
        # If the probe raises, these pairs of series and target are recorded as missing.
        self._known_series = [(probe.name, "")]

    def sample(self, *, late: bool) -> None:
        """Take one sample, and record each reading with the time at which the sample started."""
        at_s = self._recorder.now_s()
        at_monotonic_s = self._clock.now_s()
        readings = self._read_probe()
        took_ms = round((self._recorder.now_s() - at_s) * 1000, 1)

        for reading in readings:
            span = _background_times(reading, at_s, at_monotonic_s)
            fields = _event_fields(reading, {**span, "probe": self.probe.name, "took_ms": took_ms})
            if late:
                fields["late"] = True
            self._recorder.record("sample", at_s=at_s, **fields)

    def _read_probe(self) -> Sequence[Reading]:
        try:
            readings = self.probe.sample()
        except Exception as error:  # noqa: BLE001  # A probe that raises loses only its samples.
            reason = f"the probe raised {type(error).__name__}: {error}"[:300]
            return [
                Reading(series, target, None, reason, code=ReasonCode.PROBE_FAILED)
                for series, target in self._known_series
            ]

        if readings:
            self._known_series = [(reading.series, reading.target) for reading in readings]
        return readings


def _event_fields(reading: Reading, timing: dict[str, Any]) -> dict[str, Any]:
    """Return the fields of a reading's `sample` event, in the order that the history has."""
    value, reason = _value_and_reason(reading)
    fields: dict[str, Any] = {"series": reading.series, "target": reading.target, "value": value}
    if reading.step:
        fields["step"] = reading.step
    fields |= timing
    if reason is not None:
        fields |= reason_fields(reason, reading.code)
    return fields


def _value_and_reason(reading: Reading) -> tuple[float | None, str | None]:
    """Return a reading's value, and why it is missing. NaN and infinity count as missing."""
    if reading.value is None:
        return None, reading.reason or "the probe gave no reason"
    if not math.isfinite(reading.value):
        return None, f"not a number: {reading.value}"
    return float(reading.value), reading.reason


def _background_times(reading: Reading, at_s: float, at_monotonic_s: float) -> dict[str, float]:
    """Return the start and end of a slow measurement that began before the sample that reports it.

    The sample started at `at_s` on the run's clock, which is `at_monotonic_s` on the reading's.
    """
    if reading.span_s is None:
        return {}
    started_s, ended_s = reading.span_s
    if started_s >= at_monotonic_s:
        return {}

    return {
        "started_s": round(at_s + started_s - at_monotonic_s, 4),
        "ended_s": round(at_s + ended_s - at_monotonic_s, 4),
    }
