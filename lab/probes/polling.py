"""Helps probes to take measurements at a steady rate, even when some of them hang.

Each probe has one thread, so a measurement that takes ten seconds would cost it ten samples just when they matter. Therefore each
measurement runs in its own thread, and late results are returned when they arrive.
"""

import queue
import threading
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, replace

from lab.adapters.clock import SystemClock
from lab.core.clock import Clock
from lab.core.errors import LabError
from lab.core.protocols import Reading

Measure = Callable[[], Sequence[Reading]]
FIRST_READING = "a rate needs two readings"


@dataclass(frozen=True, slots=True)
class SimpleProbe:
    """Wraps one function as a `Probe`."""

    name: str
    interval_s: float
    timeout_s: float
    sample: Measure


class Poller:
    """Runs measurements in the background, and never blocks for longer than `wait_s`.

    Args:
        max_in_flight: limits the concurrent measurements. At the limit, no new one starts until another finishes.
        wait_s: limits how long a call waits for its own result. Keep it below the probe's interval, so that a hanging measurement does
            not delay the next.
        clock: dates the start and the end of each measurement.
    """

    def __init__(self, max_in_flight: int, wait_s: float, clock: Clock | None = None) -> None:
        self._clock = clock or SystemClock()
        self._slots = threading.BoundedSemaphore(max_in_flight)
        self._wait_s = wait_s
        self._results: queue.SimpleQueue[Sequence[Reading]] = queue.SimpleQueue()
        self._crashes: queue.SimpleQueue[Exception] = queue.SimpleQueue()

    def poll(self, measure: Measure, name: str) -> list[Reading]:
        """Start a measurement, and return all readings that have arrived from it or from earlier ones.

        Raises:
            Exception: whatever a measurement has raised, so that the history records it. The readings wait for the next call.
        """
        if self._slots.acquire(blocking=False):
            done = threading.Event()
            threading.Thread(target=self._run_measurement, args=(measure, done), name=f"poll-{name}", daemon=True).start()
            done.wait(self._wait_s)
        if not self._crashes.empty():
            raise self._crashes.get()
        return [reading for _ in range(self._results.qsize()) for reading in self._results.get()]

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
    name: str, measure: Measure, *, interval_s: float, timeout_s: float, max_in_flight: int, wait_share: float = 0.8
) -> SimpleProbe:
    """Return a probe whose measurement may hang. Each sample waits for at most `wait_share` of the interval."""
    poller = Poller(max_in_flight, interval_s * wait_share)
    return SimpleProbe(name, interval_s, timeout_s, lambda: poller.poll(measure, name))


def latency(series: str, target: str, call: Callable[[], object], clock: Clock, *, interval_s: float, timeout_s: float) -> SimpleProbe:
    """Return a probe that times the thread-safe `call`. It keeps its rate even if all calls hang until their time-out."""
    max_in_flight = round(timeout_s / interval_s)
    return polling_probe(
        series, lambda: [timed(clock, series, target, call)], interval_s=interval_s, timeout_s=timeout_s, max_in_flight=max_in_flight
    )


def timed(clock: Clock, series: str, target: str, call: Callable[[], object]) -> Reading:
    """Return how many milliseconds `call` takes, or why it failed."""
    start_s = clock.now_s()
    try:
        call()
    except LabError as error:
        return Reading(series, target, None, reason(error))
    return Reading(series, target, round((clock.now_s() - start_s) * 1000, 3))


def measured(series: str, target: str, read: Callable[[], float]) -> Reading:
    """Return the result of `read`, rounded to three decimals, or why it failed."""
    try:
        return Reading(series, target, round(read(), 3))
    except LabError as error:
        return Reading(series, target, None, reason(error))


def missing(series: Iterable[str], target: str, why: str) -> list[Reading]:
    """Return a reading without a value for each series."""
    return [Reading(name, target, None, why) for name in series]


def reason(error: LabError) -> str:
    """Return a short reason for a missing value."""
    return error.cause or str(error)


class Rate:
    """Turns a counter into a rate per second.

    Args:
        clock: measures the time between two values.
        min_interval_s: sets the shortest time that gives a rate. Two late results may arrive within milliseconds, and such a rate is
            noise.
    """

    def __init__(self, clock: Clock, min_interval_s: float = 0.0) -> None:
        self._clock = clock
        self._min_interval_s = min_interval_s
        self._last: tuple[float, float] | None = None

    def of(self, count: float) -> float | None:
        """Return the rate since the last call. Return None on the first call, too soon after the last one, or after a counter reset."""
        now_s, last = self._clock.now_s(), self._last
        if last is not None and now_s - last[0] <= self._min_interval_s:
            return None
        self._last = (now_s, count)
        return None if last is None or count < last[1] else (count - last[1]) / (now_s - last[0])
