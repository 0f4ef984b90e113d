"""Builds made-up histories of runs with a neighbour cluster."""

from tests.support import histories
from tests.support.histories import Story, constant

NODES = ("cascade-lab-neighbour-control-plane", "cascade-lab-neighbour-worker")
CHURN_S = 60.0


def story(pool: str = "shared", expected: str = "poisoned", **opened: object) -> Story:
    """Return a run in which agents of the main cluster are killed. The neighbour has 5 of the 33 agents, and is not affected yet."""
    run = histories.killed().members(
        range(20), CHURN_S, "failed", 0.1, living=False
    )  # link 5 of the first cluster
    run.asking(
        neighbour={"pods": 5, "pool": pool} | opened,
        expected={"verdict": "deviated", "links": [5], "neighbour": expected},
    )
    for node in NODES:
        run.add(0.5, "neighbour_node", node=node, ready="True")
        run.series("neighbour_lease_gap_s", node, lambda at_s: (at_s * 0.97) % 2.2)
        run.series("neighbour_node_throttled_ratio", node, constant(0.1), 2)
    run.series("neighbour_nodes_not_ready", "cluster", constant(0))
    run.series("neighbour_members_alive", "pool", constant(33))
    for name in (
        "members_failed",
        "members_left",
        "gossip_false_positives",
        "gossip_fp",
        "gossip_fp_minus",
    ):
        run.series(f"neighbour_{name}", "pool", constant(0))
    return run.series("neighbour_agent_read_ms", "agents", run.scatter(2.2, 0.8), 0.5)


def churned(run: Story) -> Story:
    """Let the neighbour's agents learn of the dead members."""
    for number in range(12):
        run.add(
            CHURN_S + number / 10,
            "neighbour_member_change",
            member=f"app-{number}",
            state="failed",
            living=False,
        )
    return run
