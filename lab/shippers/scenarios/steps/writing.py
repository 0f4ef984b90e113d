"""Has the scenario steps that change how much the scenario's pod logs.

Their rates are chosen around the kubelet's rotation, which replaces a log file at 10 MiB. A step
yields while it waits, and returns a `Proof`, which says whether it has really happened. Its
`seconds` is the time of writing in the first two steps, and a pause afterwards in the other two.
"""

from collections.abc import Generator

from pydantic import Field

from lab.shippers.results import Proof
from lab.shippers.scenarios.context import LINES_PER_S, USUAL_ORDER, ScenarioContext
from lab.shippers.scenarios.steps.step import Running, Seconds, Step
from lab.shippers.testbed import Order

BACKLOG_ORDER = Order(lines_per_s=500.0, text_bytes=(40, 115, 60, 200, 80, 40, 115, 400, 60, 900))
"""With the runtime's prefixes this is less than 175 KB a second, so a file lasts over a minute."""
BACKLOG_SHARE_MIN = 0.92
"""The pod must write this share of its lines: 0.92 * 500 * 220 s overfill librdkafka's queue of
100,000 messages."""
FAST_ORDER = Order(lines_per_s=750.0, text_bytes=(900,))
ROTATION_S = 20.0
"""`FAST_ORDER` fills a file in 14 s. The kubelet checks every 10 s, so its second check rotates."""
ROTATION_MARGIN_S = 2 * ROTATION_S
FULL_LOG_LINES = 38_000
"""These lines take 9 MB, so the kubelet does not rotate the file yet."""
FULL_LOG_LINES_PER_S = 4000.0
FILL_TIMEOUT_S = 4 * FULL_LOG_LINES / FULL_LOG_LINES_PER_S
ROTATION_POLL_S = 2.0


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
        evidence = f"A pod wrote {lines:,} lines in {self.seconds:g} s."
        return Proof(happened=lines > 0, evidence=evidence)


class WriteBacklog(Step):
    """The pod writes 500 lines a second, of mixed sizes up to 1 KB.
    The kubelet rotates its log at most once a minute.
    """

    name = "write-backlog"
    opens_log = True
    needs_speed = True
    seconds: Seconds = Field(220.0, ge=10)

    def run(self, context: ScenarioContext) -> Running:
        written_before = context.written()
        rotated_before = _rotated_files(context)
        context.write(BACKLOG_ORDER)
        yield from context.sleep(self.seconds)

        lines = context.written() - written_before
        rotations = len(_rotated_files(context) - rotated_before)
        context.write(USUAL_ORDER)

        lines_min = BACKLOG_SHARE_MIN * BACKLOG_ORDER.lines_per_s * self.seconds
        evidence = (
            f"A pod wrote {lines:,} lines in {self.seconds:g} s, "
            f"and {rotations} of its log files were rotated."
        )
        return Proof(happened=lines >= lines_min, evidence=evidence)


class RotateLog(Step):
    """The pod writes 750 KB a second, until the kubelet has rotated its log `times` times.
    That happens every 20 s.
    """

    name = "rotate-log"
    opens_log = True
    needs_speed = True
    times: int = Field(1, ge=1, le=30)

    @property
    def duration_s(self) -> float:
        return self.times * ROTATION_S + self.seconds

    def run(self, context: ScenarioContext) -> Running:
        begun_s = context.clock.now_s()
        context.write(FAST_ORDER)
        rotations = yield from self._await_rotations(context)
        took_s = context.clock.now_s() - begun_s

        context.write(USUAL_ORDER)
        yield from context.sleep(self.seconds)
        evidence = f"The kubelet rotated {rotations} of the pod's log files in {took_s:.0f} s."
        return Proof(happened=rotations >= self.times, evidence=evidence)

    def _await_rotations(self, context: ScenarioContext) -> Generator[None, None, int]:
        deadline_s = context.clock.now_s() + self.times * ROTATION_S + ROTATION_MARGIN_S
        seen = _rotated_files(context)
        rotations = 0

        while rotations < self.times and context.clock.now_s() < deadline_s:
            yield from context.sleep(ROTATION_POLL_S)
            new_files = _rotated_files(context) - seen
            if new_files:
                context.observer.mark("Log rotated")
                seen |= new_files
                rotations += len(new_files)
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
        is_full = yield from context.wait_for(lambda: context.written() >= last, FILL_TIMEOUT_S)

        context.write(USUAL_ORDER)
        yield from context.sleep(self.seconds)
        verb = "wrote" if is_full else "did not write"
        evidence = f"A pod {verb} {FULL_LOG_LINES:,} lines into its log."
        return Proof(happened=is_full, evidence=evidence)


def _rotated_files(context: ScenarioContext) -> set[str]:
    """Return the pod's rotated files, such as `0.log.20260102-030405`, without a `.gz` suffix."""
    files = context.testbed.log_files(context.node, context.pods[0])
    return {name.removesuffix(".tmp").removesuffix(".gz") for name in files if ".log." in name}
