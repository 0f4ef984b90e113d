"""Helps probes to measure at a steady rate, and to turn failures into readings without a value.

A *reading* is one value of a *series* (what is measured) for one *target* (such as a node).

Each probe has one thread, so a measurement that hangs for ten seconds would cost it ten samples,
just when they matter. A `Poller` therefore runs each measurement in a thread of its own, and hands
out late results when they arrive.
"""

import queue
import threading
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, replace

from lab.adapters.clock import SystemClock
from lab.core.clock import Clock
from lab.core.errors import LabError
from lab.core.protocols import Reading
from lab.probes.snapshots import Snapshot

Measure = Callable[[], Sequence[Reading]]

FIRST_READING = "a rate needs two readings"
"""This is the reason why the first reading of a rate has no value."""
WAIT_SHARE = 0.8
"""A probe waits for a result for this share of its interval, so that the next one is on time."""


@dataclass(frozen=True, slots=True)
class SimpleProbe:
    """Makes a `Probe` out of one function."""

    name: str
    interval_s: float
    timeout_s: float
    sample: Measure


class Poller:
    """Runs measurements in the background, and never blocks for longer than `wait_s`.

    Args:
        max_in_flight: at this number of running measurements, no new one starts.
        wait_s: how long a call waits for its own result. Keep it below the probe's interval, so
            that a hanging measurement does not delay the next.
        clock: dates the start and the end of each measurement.
    """

    def __init__(self, max_in_flight: int, wait_s: float, clock: Clock | None = None) -> None:
        self._clock = clock or SystemClock()
        self._slots = threading.BoundedSemaphore(max_in_flight)
        self._wait_s = wait_s
        self._results: queue.SimpleQueue[Sequence[Reading]] = queue.SimpleQueue()
        self._crashes: queue.SimpleQueue[Exception] = queue.SimpleQueue()

    def poll(self, measure: Measure, name: str) -> list[Reading]:
        """Start a measurement. Return the readings that have arrived, from it or from earlier ones.

        Raises:
            Exception: whatever a measurement has raised, so that the history records it. The
                readings then wait for the next call.
        """
        if self._slots.acquire(blocking=False):
            done = threading.Event()
            thread = threading.Thread(
                target=self._run_measurement, args=(measure, done), name=f"poll-{name}", daemon=True
            )
            thread.start()
            done.wait(self._wait_s)

        if not self._crashes.empty():
            raise self._crashes.get()

        readings: list[Reading] = []
        for _ in range(self._results.qsize()):
            readings += self._results.get()
        return readings

    ask = poll  # Users' own probes may call the method by this name.

    def _run_measurement(self, measure: Measure, done: threading.Event) -> None:
        try:
            started_s = self._clock.now_s()
            readings = measure()
            span_s = (started_s, self._clock.now_s())
            self._results.put([replace(reading, span_s=span_s) for reading in readings])
        except Exception as error:  # noqa: BLE001  # `poll` raises it in the probe's thread.
            self._crashes.put(error)
        finally:
            self._slots.release()
            done.set()


def polling_probe(
    name: str,
    measure: Measure,
    *,
    interval_s: float,
    timeout_s: float,
    max_in_flight: int,
    wait_share: float = WAIT_SHARE,
) -> SimpleProbe:
    """Return a probe whose measurement may hang. A sample waits `wait_share` of the interval."""
    poller = Poller(max_in_flight, wait_s=interval_s * wait_share)
    return SimpleProbe(name, interval_s, timeout_s, lambda: poller.poll(measure, name))


def latency(
    series: str,
    target: str,
    call: Callable[[], object],
    clock: Clock,
    *,
    interval_s: float,
    timeout_s: float,
) -> SimpleProbe:
    """Return a probe that times `call`, which must be thread-safe."""

    def measure() -> list[Reading]:
        return [timed(clock, series, target, call)]

    # The probe keeps its rate even if every call hangs until its time-out.
    max_in_flight = round(timeout_s / interval_s)
    return polling_probe(
        series, measure, interval_s=interval_s, timeout_s=timeout_s, max_in_flight=max_in_flight
    )


def timed(clock: Clock, series: str, target: str, call: Callable[[], object]) -> Reading:
    """Make the call, and return a reading of its milliseconds, or of why it failed."""
    start_s = clock.now_s()
    try:
        call()
    except LabError as error:
        return Reading(series, target, None, reason(error))
    return Reading(series, target, round((clock.now_s() - start_s) * 1000, 3))


def measured(series: str, target: str, read: Callable[[], float]) -> Reading:
    """Return a reading of what `read` returns, rounded to three decimals, or of why it failed."""
    try:
        return Reading(series, target, round(read(), 3))
    except LabError as error:
        return Reading(series, target, None, reason(error))


def missing(series: Iterable[str], target: str, why: str) -> list[Reading]:
    """Return a reading without a value for each series."""
    return [Reading(name, target, None, why) for name in series]


def reason(error: LabError) -> str:
    """Return the short text that explains a value which is missing because of this error."""
    return error.cause or str(error)


class Rate:
    """Turns one counter into a rate per second.

    Args:
        clock: measures the time between two values.
        min_interval_s: values that are no further apart give no rate. Two late results may arrive
            within milliseconds, and their rate would be noise.
    """

    def __init__(self, clock: Clock, min_interval_s: float = 0.0) -> None:
        self._clock = clock
        self._min_interval_s = min_interval_s
        self._previous: Snapshot[float] | None = None

    def of(self, count: float) -> float | None:
        """Store the counter's present value, and return its rate since the last stored one.

        The result is None on the first call, too soon after the previous one, and after a reset of
        the counter.
        """
        now_s = self._clock.now_s()
        previous = self._previous
        if previous is not None and now_s - previous.at_s <= self._min_interval_s:
            return None

        self._previous = Snapshot(now_s, count)
        if previous is None or count < previous.counters:
            return None
        return (count - previous.counters) / (now_s - previous.at_s)
