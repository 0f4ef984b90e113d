"""Says what a patched log shipper will do in an outage of its destination, and after it.

A patch that keeps lines needs a buffer, which fills up in time. When the destination returns, the
shipper sends that backlog in a *burst* of CPU use, which can starve the other pods of its node.
"""

from collections.abc import Iterator

from lab.core.formatting import NBSP, number
from lab.shippers.fixes.results import FixResult
from lab.shippers.proof.comparison import Comparison
from lab.shippers.proof.return_cost import RecoveryCost, measure_recovery


def outage_sentences(comparison: Comparison) -> Iterator[str]:
    """Yield how long an outage may last, what the burst has cost, and whether it is a risk."""
    yield from _buffer_sentences(comparison.result)
    yield from _burst_sentences(comparison)
    if comparison.result.edge_command:  # The result has one only if the shipper has no CPU limit.
        yield _describe_risk(comparison)


def _buffer_sentences(result: FixResult) -> Iterator[str]:
    if result.outage_s is not None:
        outage = _rough_duration(result.outage_s)
        yield f"It keeps the lines of an outage of about {outage}. Then {result.outage_limit}."
    elif result.buffer_bytes > 0 and result.rate_bytes_per_s > 0:
        size = number(result.buffer_bytes, "B")
        outage = _rough_duration(result.buffer_bytes / result.rate_bytes_per_s)
        rate = f"at {number(result.rate_bytes_per_s, 'B/s')} on one node"
        yield f"Its buffer of {size} is full after an outage of about {outage}, {rate}."


def _burst_sentences(comparison: Comparison) -> Iterator[str]:
    result = comparison.result
    test = comparison.test
    cost = measure_recovery(test, result.original, result.patched) if test else None
    if cost:
        scenario = f"scenario `{cost.scenario}`"
        burst = f"When the destination returned in {scenario}, the CPU burst was {_cores(cost)}."
        yield f"{burst} {_describe_burst_length(cost, result.rate_bytes_per_s)}"
    else:
        yield "The CPU burst at the destination's return was not measured."

    # That test ran many shippers against one server, which limits each burst. The later test on a
    # busy node runs only two, so its figure is given too.
    if comparison.busy_test:
        busy_cost = measure_recovery(comparison.busy_test, result.original, result.patched)
        if busy_cost:
            yield f"In scenario `{busy_cost.scenario}`, the CPU burst was {_cores(busy_cost)}."


def _cores(cost: RecoveryCost) -> str:
    """Return a text such as `1.2 cores with the patch, and 0.3 without it`."""
    patched = number(cost.patched_cores, "cores")
    return f"{patched} with the patch, and {number(cost.original_cores)} without it"


def _describe_burst_length(cost: RecoveryCost, rate_bytes_per_s: int) -> str:
    if cost.lines_per_s is None:
        return "To estimate its length, the lab needs the scenario `backlog`."

    outage = f"After an hour's outage at {number(rate_bytes_per_s, 'B/s')}"
    rounded_per_s = float(f"{cost.lines_per_s:.2g}")  # 12,345 becomes 12,000.
    speed = f"at the {rounded_per_s:,.0f} lines a second measured here"

    burst_s = cost.burst_after_hour_s(rate_bytes_per_s)
    if burst_s is None:
        return f"{outage}, it would never catch up {speed}."
    return f"{outage}, it would last about {_rough_duration(burst_s)}, {speed}."


def _describe_risk(comparison: Comparison) -> str:
    is_config_file = comparison.result.has_cpu_limit is None
    if is_config_file:
        risk = "A config file sets no CPU limit, so the burst can starve its node."
    else:
        risk = "The container has no CPU limit, so the burst can starve its node."

    writes_to_kafka = comparison.test and comparison.test.plan.shippers[0].topics
    if writes_to_kafka:
        return f"{risk} `lab edge` tests that."
    return (
        f"{risk} `lab edge` tests that only with Kafka, "
        "so its command below runs a hardened stock config."
    )


def _rough_duration(time_s: float) -> str:
    """Return a rough duration, such as `90 s`, `2.5 minutes` or `12 hours`."""
    if time_s >= 7200:
        count = time_s / 3600
        unit = "hours"
    elif time_s >= 120:
        count = time_s / 60
        unit = "minutes"
    else:
        count = time_s
        unit = "s"
    return f"{count:,.0f}{NBSP}{unit}" if count >= 10 else f"{count:.2g}{NBSP}{unit}"
