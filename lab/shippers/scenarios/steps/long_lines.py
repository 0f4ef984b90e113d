"""Has the scenario steps that write log lines above 16 KB, such as stack traces.

The container runtime splits such a line into pieces, which the log shipper has to join again. A
step yields while it waits, and returns a `Proof`, which says whether the lines were really split.
"""

from collections.abc import Generator, Mapping

from lab.shippers.results import Proof
from lab.shippers.scenarios.context import LINES_PER_S, ScenarioContext
from lab.shippers.scenarios.steps.step import Running, Seconds, Step
from lab.shippers.testbed import Order

BYTES_BY_LINE_OFFSET = {100: 20_000, 200: 40_000, 300: 300_000}
"""The 100th line after the step's start has 20 KB, and so on.

The sizes are above the runtime's limit, and above common buffers of 32 and 256 KB.
"""
OVERSIZED_OFFSET = 205
"""The pod writes ten lines at a time, so this line shares one write with its neighbours."""
OVERSIZED_BYTES = 2_000_000
"""The line still has more than 1 MiB after compression."""
WRITE_TIMEOUT_S = 20.0
_PARTIAL_ENTRY = "^[^ ]* stdout P "
"""This grep pattern matches a partial (P) entry of the runtime's log, which the next continues."""


class WriteLongLines(Step):
    """The pod writes lines of 20, 40 and 300 KB among short ones."""

    name = "write-long-lines"
    action_s = max(BYTES_BY_LINE_OFFSET) / LINES_PER_S
    seconds: Seconds = 4.0

    def run(self, context: ScenarioContext) -> Running:
        splits = yield from _write_and_count_splits(
            context, BYTES_BY_LINE_OFFSET, "Last long line", self.seconds
        )

        sizes = ", ".join(f"{size // 1000} KB" for size in BYTES_BY_LINE_OFFSET.values())
        evidence = (
            f"Lines of {sizes} were written among short ones, "
            f"and the runtime split them {splits} times."
        )
        return Proof(happened=splits >= len(BYTES_BY_LINE_OFFSET), evidence=evidence)


class WriteOversizedLine(Step):
    """The pod writes one line of 2 MB among short ones.
    That line may be dropped or cut, but its neighbours must arrive.
    """

    name = "write-oversized-line"
    action_s = 5.0

    def run(self, context: ScenarioContext) -> Running:
        sizes = {OVERSIZED_OFFSET: OVERSIZED_BYTES}
        splits = yield from _write_and_count_splits(context, sizes, "Oversized line", self.seconds)

        evidence = (
            f"A line of {OVERSIZED_BYTES / 1e6:g} MB was written among short ones, "
            f"and the log has it in {splits + 1} pieces."
        )
        return Proof(happened=splits > 0, evidence=evidence)


def _write_and_count_splits(
    context: ScenarioContext, sizes: Mapping[int, int], label: str, pause_after_s: float
) -> Generator[None, None, int]:
    """Write the long lines, and return how often the runtime split one, or 0 after a timeout."""
    before = context.written()
    sizes_by_number = {before + number: size for number, size in sizes.items()}
    context.write(Order(LINES_PER_S, sizes=sizes_by_number))

    last = max(sizes_by_number)
    is_written = yield from context.wait_for(lambda: context.written() >= last, WRITE_TIMEOUT_S)
    if not is_written:
        return 0

    context.observer.mark(label)
    yield from context.sleep(max(pause_after_s, 1.0))
    return context.testbed.count_in_log(context.node, context.pods[0], _PARTIAL_ENTRY)
