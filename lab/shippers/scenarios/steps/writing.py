"""Has the steps that change how much the scenario's pod writes."""

from collections.abc import Generator

from pydantic import Field

from lab.shippers.results import Proof
from lab.shippers.scenarios.context import LINES_PER_S, ScenarioContext
from lab.shippers.scenarios.steps.step import Running, Seconds, Step
from lab.shippers.testbed import Order

BACKLOG_ORDER = Order(500.0, text_bytes=(40, 115, 60, 200, 80, 40, 115, 400, 60, 900))
"""The longest line has 1 KB. With the runtime's prefixes this is less than 175 KB a second, so a file of 10 MiB lasts over a minute."""
BACKLOG_SHARE_MIN = 0.92
"""In 220 s, this share of the lines exceeds the largest default queue, which is librdkafka's with 100,000."""
FAST_ORDER = Order(750.0, text_bytes=(900,))
ROTATION_S = 20.0
"""That order fills 10 MiB in 14 s, and the kubelet looks every 10 s."""
FULL_LOG_LINES, FULL_LOG_LINES_PER_S = 38_000, 4000.0
"""These lines take 9 MB, so the kubelet does not rotate the file yet."""
LOOK_INTERVAL_S = 2.0


class Write(Step):
    """The pod writes `lines_per_s`, and goes on at this rate in the following steps."""

    name = "write"
    seconds: Seconds = Field(10.0, ge=1)
    lines_per_s: float = Field(LINES_PER_S, ge=1, le=5000)

    def run(self, context: ScenarioContext) -> Running:
        before = context.written()
        context.write(Order(self.lines_per_s))
        yield from context.sleep(self.seconds)
        lines = context.written() - before
        return Proof(happened=lines > 0, evidence=f"A pod wrote {lines:,} lines in {self.seconds:g} s.")


class WriteBacklog(Step):
    """The pod writes 500 lines a second, of mixed sizes up to 1 KB. The kubelet rotates its log at most once a minute."""

    name = "write-backlog"
    opens_log = needs_speed = True
    seconds: Seconds = Field(220.0, ge=10)

    def run(self, context: ScenarioContext) -> Running:
        before, rotated = context.written(), _rotated_files(context)
        context.write(BACKLOG_ORDER)
        yield from context.sleep(self.seconds)
        lines, rotations = context.written() - before, len(_rotated_files(context) - rotated)
        context.write()
        evidence = f"A pod wrote {lines:,} lines in {self.seconds:g} s, and {rotations} of its log files were rotated."
        return Proof(happened=lines >= BACKLOG_SHARE_MIN * BACKLOG_ORDER.lines_per_s * self.seconds, evidence=evidence)


class RotateLog(Step):
    """The pod writes 750 KB a second, until the kubelet has rotated its log `times` times. That happens every 20 s."""

    name = "rotate-log"
    opens_log = needs_speed = True
    times: int = Field(1, ge=1, le=30)

    @property
    def duration_s(self) -> float:
        return self.times * ROTATION_S + self.seconds

    def run(self, context: ScenarioContext) -> Running:
        begun_s = context.clock.now_s()
        context.write(FAST_ORDER)
        rotations = yield from self._await_rotations(context)
        took_s = context.clock.now_s() - begun_s
        context.write()
        yield from context.sleep(self.seconds)
        return Proof(
            happened=rotations >= self.times, evidence=f"The kubelet rotated {rotations} of the pod's log files in {took_s:.0f} s."
        )

    def _await_rotations(self, context: ScenarioContext) -> Generator[None, None, int]:
        deadline_s = context.clock.now_s() + (self.times + 2) * ROTATION_S
        seen, rotations = _rotated_files(context), 0
        while rotations < self.times and context.clock.now_s() < deadline_s:
            yield from context.sleep(LOOK_INTERVAL_S)
            if new := _rotated_files(context) - seen:
                context.observer.mark("Log rotated")
                seen, rotations = seen | new, rotations + len(new)
        return rotations


class FillLog(Step):
    """The pod writes 9 MB, so that its log file is nearly full."""

    name = "fill-log"
    action_s = FULL_LOG_LINES / FULL_LOG_LINES_PER_S
    seconds: Seconds = 12.0
    """Shippers store their offsets at least every 10 s."""

    def run(self, context: ScenarioContext) -> Running:
        last = context.written() + FULL_LOG_LINES
        context.write(Order(FULL_LOG_LINES_PER_S, lines_max=last))
        is_full = yield from context.wait_for(lambda: context.written() >= last, 4 * self.action_s)
        context.write()
        yield from context.sleep(self.seconds)
        return Proof(happened=is_full, evidence=f"A pod {'wrote' if is_full else 'did not write'} {FULL_LOG_LINES:,} lines into its log.")


def _rotated_files(context: ScenarioContext) -> set[str]:
    files = context.testbed.log_files(context.node, context.pods[0])
    return {name.removesuffix(".tmp").removesuffix(".gz") for name in files if ".log." in name}
