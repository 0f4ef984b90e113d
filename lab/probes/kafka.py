"""Measures whether Kafka answers, and how fast log lines arrive in it.

A frozen broker still accepts connections, so only an answer to a request counts.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from lab.adapters.kafka import Broker
from lab.core.clock import Clock
from lab.core.errors import Unavailable
from lab.core.protocols import Reading
from lab.logs.table import TOPIC
from lab.probes.polling import WAIT_SHARE, Poller, Rate, missing, reason, timed

TOPIC_SERIES = ("kafka_end_offset", "shipped_lines_per_s")


@dataclass(slots=True)
class KafkaProbe:
    """Measures `kafka_answer_ms`, `kafka_end_offset` and `shipped_lines_per_s`.

    Args:
        broker: keeps one connection, which takes one request at a time.
        count_lines: returns the number of lines in Kafka. Without it, each record is one line.
        interval_s: is short enough to show the start and the end of an outage and of a flood.
        timeout_s: exceeds the 1.7 s that a broker on a starved node needs, and lets a frozen one be
            asked every 2 s.
    """

    broker: Broker
    clock: Clock
    count_lines: Callable[[], int] | None = None
    interval_s: float = 1.0
    timeout_s: float = 1.8
    name: str = "kafka"
    _poller: Poller = field(init=False)
    _line_rate: Rate = field(init=False)

    def __post_init__(self) -> None:
        self._poller = Poller(max_in_flight=1, wait_s=self.interval_s * WAIT_SHARE)
        self._line_rate = Rate(self.clock, min_interval_s=self.interval_s / 2)

    def sample(self) -> Sequence[Reading]:
        return self._poller.poll(self._measure, self.name)

    def _measure(self) -> Sequence[Reading]:
        start_s = self.clock.now_s()
        answer = timed(
            self.clock, "kafka_answer_ms", "broker", lambda: self.broker.check(self.timeout_s)
        )

        # Both requests share one time-out.
        left_s = self.timeout_s - (self.clock.now_s() - start_s)
        if answer.value is None or left_s <= 0:
            return [answer, *missing(TOPIC_SERIES, TOPIC, answer.reason or "no time left")]
        return [answer, *self._measure_topic(left_s)]

    def _measure_topic(self, timeout_s: float) -> list[Reading]:
        try:
            end_offset = self.broker.end_offset(TOPIC, timeout_s)
        except Unavailable as error:
            return missing(TOPIC_SERIES, TOPIC, reason(error))
        readings = [Reading("kafka_end_offset", TOPIC, float(end_offset))]

        lines = self.count_lines() if self.count_lines else end_offset
        lines_per_s = self._line_rate.of(lines)
        if lines_per_s is not None:
            readings.append(Reading("shipped_lines_per_s", TOPIC, round(lines_per_s, 1)))
        return readings
