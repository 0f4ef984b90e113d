"""Runs each probe in its own thread at a fixed interval, so that a slow probe delays no other. Each watch has its own thread too."""

import math
import threading
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from lab.core.clock import Clock
from lab.core.errors import Aborted
from lab.core.protocols import Probe, Reading, Watch
from lab.core.reasons import ReasonCode, reason_fields
from lab.history.recorder import Recorder

LATE_AFTER_INTERVAL_SHARE = 0.2
"""A sample that starts later than this share of its interval is marked as late. The lab promises that 99 % of its samples are on time."""

STOP_CHECK_INTERVAL_S = 0.5
"""A waiting thread checks this often whether to stop. A longer interval delays the end of a run, and a shorter one costs CPU."""

JOIN_TIMEOUT_S = 2.0
"""A watch must stop within this time. A probe gets this time in addition to its own timeout."""


WATCH_RESTART_DELAY_S = 1.0
"""A failed watch restarts after this delay, which prevents a busy loop while the API server is down."""


class ProbeSampler:
    """Takes samples from one probe and records them."""

    def __init__(self, probe: Probe, recorder: Recorder, clock: Clock) -> None:
        self.probe = probe
        self._clock = clock
        self._recorder = recorder
        self._last_series: tuple[tuple[str, str], ...] = ((probe.name, ""),)

    def sample(self, *, late: bool) -> None:
        """Take one sample, and record each reading with the time at which the sample started.

        A reading that an earlier sample began also gets its own `started_s` and `ended_s`.
        """
        at_s, clock_s = self._recorder.now_s(), self._clock.now_s()
        readings = self._read_probe()
        took_ms = round((self._recorder.now_s() - at_s) * 1000, 1)
        marks: dict[str, Any] = {"late": True} if late else {}
        for reading in readings:
            value, reason = _value_and_reason(reading)
            missing: dict[str, Any] = {} if reason is None else reason_fields(reason, reading.code)
            fields: dict[str, Any] = {"series": reading.series, "target": reading.target, "value": value}
            if reading.step:
                fields["step"] = reading.step
            if reading.span_s is not None and reading.span_s[0] < clock_s:
                fields["started_s"], fields["ended_s"] = (round(at_s + moment_s - clock_s, 4) for moment_s in reading.span_s)
            self._recorder.record("sample", at_s=at_s, **fields, probe=self.probe.name, took_ms=took_ms, **missing, **marks)

    def _read_probe(self) -> Sequence[Reading]:
        try:
            readings = self.probe.sample()
        except Exception as error:  # noqa: BLE001  # A probe that raises loses only its own samples.
            reason = f"the probe raised {type(error).__name__}: {error}"[:300]
            return [Reading(series, target, None, reason, code=ReasonCode.PROBE_FAILED) for series, target in self._last_series]
        self._last_series = tuple((reading.series, reading.target) for reading in readings) or self._last_series
        return readings


def _value_and_reason(reading: Reading) -> tuple[float | None, str | None]:
    """Return the value of a reading and the reason why it is missing. A value that is not finite counts as missing."""
    if reading.value is None:
        return None, reading.reason or "the probe gave no reason"
    if not math.isfinite(reading.value):
        return None, f"not a number: {reading.value}"
    return float(reading.value), reading.reason


class Sampling:
    """Runs the sampling threads. `samples` counts all samples that were due, and `samples_late` those that were late or skipped."""

    def __init__(self, probes: Sequence[Probe], watches: Sequence[Watch], recorder: Recorder, clock: Clock) -> None:
        self.samples = self.samples_late = 0
        self._counting = threading.Lock()
        self._clock = clock
        self._recorder = recorder
        self._stop = threading.Event()
        self._probe_names = [probe.name for probe in probes]
        self._threads = [(_daemon_thread(f"watch-{watch.name}", partial(self._run_watch, watch)), JOIN_TIMEOUT_S) for watch in watches]
        for number, probe in enumerate(probes):
            offset = probe.interval_s * number / len(probes)
            thread = _daemon_thread(f"probe-{probe.name}", partial(self._run_probe, probe, offset))
            self._threads.append((thread, probe.timeout_s + STOP_CHECK_INTERVAL_S + JOIN_TIMEOUT_S))

    def start(self) -> None:
        """Start all threads. Probes with the same interval are staggered, so that they do not all run at once."""
        self._recorder.record("probes", names=self._probe_names)
        for thread, _ in self._threads:
            thread.start()

    def stop(self) -> list[str]:
        """Stop all threads, and return the names of the threads that did not stop in time."""
        self._stop.set()
        for thread, allowed_s in self._threads:
            if thread.ident is not None:
                thread.join(allowed_s)
        return [thread.name for thread, _ in self._threads if thread.is_alive()]

    def _run_watch(self, watch: Watch) -> None:
        while not self._stop.is_set():
            try:
                watch.run(self._recorder.emit, self._stop)
            except Exception as error:  # noqa: BLE001  # A watch that raises is restarted.
                reason = f"the watch raised {type(error).__name__}: {error}"[:300]
                missing = reason_fields(reason, ReasonCode.PROBE_FAILED)
                self._recorder.emit("sample", {"series": f"watch_{watch.name}", "target": "", "value": None, **missing})
            self._stop.wait(WATCH_RESTART_DELAY_S)

    def _run_probe(self, probe: Probe, offset_s: float) -> None:
        """Sample at fixed times. If several ticks pass during a slow sample, only the last one is made up for."""
        sampler = ProbeSampler(probe, self._recorder, self._clock)
        start_s, tick = self._clock.now_s() + offset_s, 0
        while self._wait_until(due_s := start_s + tick * probe.interval_s):
            late = self._clock.now_s() - due_s > LATE_AFTER_INTERVAL_SHARE * probe.interval_s
            try:
                sampler.sample(late=late)
            except Aborted:
                return
            skipped = max(0, math.floor((self._clock.now_s() - start_s) / probe.interval_s) - tick - 1)
            with self._counting:
                self.samples += 1 + skipped
                self.samples_late += late + skipped
            tick += 1 + skipped

    def _wait_until(self, due_s: float) -> bool:
        """Return True at `due_s`, or False as soon as the run is over."""
        while not self._stop.is_set():
            left_s = due_s - self._clock.now_s()
            if left_s <= 0:
                return True
            self._clock.sleep(min(left_s, STOP_CHECK_INTERVAL_S))
        return False


def _daemon_thread(name: str, work: Callable[[], None]) -> threading.Thread:
    return threading.Thread(target=work, name=name, daemon=True)
