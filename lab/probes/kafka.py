"""Measures whether the broker answers (link 0), and how fast lines arrive (link 1)."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from lab.adapters.kafka import Broker
from lab.core.clock import Clock
from lab.core.errors import Unavailable
from lab.core.protocols import Reading
from lab.logs.table import TOPIC
from lab.probes.polling import Poller, Rate, reason, timed


@dataclass(slots=True)
class KafkaProbe:
    """Measures the duration of a metadata request, the end offset of `logs`, and the lines that arrive per second.

    A frozen broker still accepts connections, so only an answer counts. The probe keeps one connection, with one request at a time.

    Args:
        arrived: returns the number of lines in Kafka. Without it, each record counts as one line.
        interval_s: is short enough to show the start and end of an outage and a flood.
        timeout_s: exceeds the 1.7 s that a broker on a starved node needs, and lets a frozen one be asked every 2 s.
    """

    broker: Broker
    clock: Clock
    arrived: Callable[[], int] | None = None
    interval_s: float = 1.0
    timeout_s: float = 1.8
    name: str = "kafka"
    _poller: Poller = field(init=False)
    _shipped: Rate = field(init=False)

    def __post_init__(self) -> None:
        self._poller = Poller(1, self.interval_s * 0.8)
        self._shipped = Rate(self.clock, self.interval_s / 2)

    def sample(self) -> Sequence[Reading]:
        """Return `kafka_answer_ms`, `kafka_end_offset` and `shipped_lines_per_s`."""
        return self._poller.poll(self._measure, self.name)

    def _measure(self) -> Sequence[Reading]:
        begun_s = self.clock.now_s()
        answer = timed(self.clock, "kafka_answer_ms", "broker", lambda: self.broker.check(self.timeout_s))
        left_s = self.timeout_s - (self.clock.now_s() - begun_s)
        if answer.value is None or left_s <= 0:
            return [answer, *self._unknown(answer.reason or "no time left")]
        try:
            end = self.broker.end_offset(TOPIC, left_s)
        except Unavailable as error:
            return [answer, *self._unknown(reason(error))]
        rate = self._shipped.of(self.arrived() if self.arrived else end)
        growth = [] if rate is None else [Reading("shipped_lines_per_s", TOPIC, round(rate, 1))]
        return [answer, Reading("kafka_end_offset", TOPIC, float(end)), *growth]

    def _unknown(self, why: str) -> list[Reading]:
        return [Reading("kafka_end_offset", TOPIC, None, why), Reading("shipped_lines_per_s", TOPIC, None, why)]
