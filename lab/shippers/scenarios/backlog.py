"""Writes more lines during an outage than a shipper's queue holds, while the kubelet rotates and deletes the log files."""

from lab.faults.small_log_files import SmallLogFiles
from lab.shippers.results import Proof
from lab.shippers.scenarios.scenario import Scenario, ScenarioContext, Steps

DURATION_S, LINES_PER_S = 220.0, 500.0
"""The lines wait for less than the usual time-out of 300 s."""
QUEUE_LINES = 100_000
"""The largest default queue, that of librdkafka, holds this many."""
ROTATIONS_MIN = 5
"""The kubelet keeps five files, so the oldest lines are then deleted."""
LOOK_INTERVAL_S = 20.0
"""The kubelet rotates at most every 10 s, so no file comes and goes unseen."""


def _run(context: ScenarioContext) -> Steps:
    context.write(LINES_PER_S)
    end_s = context.clock.now_s() + DURATION_S
    rotated: set[str] = set()
    while (left_s := end_s - context.clock.now_s()) > 0:
        yield from context.sleep(min(left_s, LOOK_INTERVAL_S))
        files = context.testbed.log_files(context.node, context.pods[0])
        rotated |= {name.removesuffix(".tmp").removesuffix(".gz") for name in files if ".log." in name}
    lines = context.written()
    evidence = f"A pod wrote {lines:,} lines, and the kubelet rotated its log {len(rotated)} times."
    return Proof(happened=lines > QUEUE_LINES and len(rotated) >= ROTATIONS_MIN, evidence=evidence)


BACKLOG = Scenario(
    "backlog",
    "A backlog outgrows the shipper's queue while the kubelet rotates the logs",
    _run,
    DURATION_S,
    "away",
    node_faults=lambda node: [SmallLogFiles(fault="small-log-files", node=node)],
)
