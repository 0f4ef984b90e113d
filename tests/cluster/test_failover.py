"""Stops a node and kills Consul's leader on the real lab."""

import contextlib

import pytest

from lab.adapters.kube import label_selector
from lab.clusters.kind.cluster import open_main
from lab.history.history import HISTORY_FILE, History
from lab.platform.kube_status import describe_unready_nodes
from lab.report.run.failover import find_failovers
from tests.cluster.background import EVENT_TIMEOUT_S, running_small
from tests.cluster.command import CLEAN, status, verdict, wait_for
from tests.cluster.cpu_limits import UNCAPPED_RUN_ENTRIES

pytestmark = [pytest.mark.cluster, pytest.mark.long]

ONE_POD_PER_NODE = ("workload.pods=5", "expected.links=[]")


def test_a_run_that_is_killed_during_stop_node_is_healed_and_the_next_run_kills_the_leader(
    tmp_path_factory, up
):
    up()
    with running_small(
        tmp_path_factory.mktemp("node"),
        *ONE_POD_PER_NODE,
        "outage_s=900",
        "faults=[{fault: stop-node}]",
    ) as run:
        run.await_event("fault", change="witnessed")
        cluster = open_main()
        node, containers = cluster.app_nodes[0], cluster.docker.nodes()
        run.await_event("node", node=node, ready="Unknown")
        wait_for(lambda: run.events("pod", change="running", reason=""))
        assert not cluster.nodes.running_pod_uids([node])
        assert status()["open_faults"] == [*UNCAPPED_RUN_ENTRIES, "stop-node"]
    assert "ran elsewhere after" in _failover(run).sentences
    wait_for(lambda: status() == CLEAN)

    with contextlib.closing(cluster.kube()) as kube:
        wait_for(lambda: not describe_unready_nodes(kube))
        kill = ("outage_s=10", "faults=[{fault: kill-consul-leader}]")
        with running_small(tmp_path_factory.mktemp("leader"), *ONE_POD_PER_NODE, *kill) as run:
            run.process.wait(EVENT_TIMEOUT_S)
        assert verdict(run.folder)["status"] == "completed", run.output
        assert cluster.docker.nodes() == containers, "the cluster was recreated"
        assert run.events("pod", node=node, change="running")
        assert _failover(run).is_complete
        wait_for(lambda: sorted(_consul_restarts(kube).values()) == [0, 0, 1])
        (killed,) = (address for address, restarts in _consul_restarts(kube).items() if restarts)
        logs = "".join(log.read_text() for log in run.folder.glob("logs/consul-?.log"))
        assert _was_leader(cluster, killed, logs), (
            f"the killed server {killed} was not the leader:\n{logs}"
        )
    assert status() == CLEAN


def _failover(run):
    history = History.read(run.folder / HISTORY_FILE)
    (failover,) = find_failovers(history, history.end_s)
    return failover


def _consul_restarts(kube):
    statuses = (pod["status"] for pod in kube.pods(label_selector("consul")))
    return {
        f"{server['podIP']}:8300": server["containerStatuses"][0]["restartCount"]
        for server in statuses
    }


def _was_leader(cluster, killed, logs):
    """Return whether a follower missed the killed server's heartbeat, or that server restarted before then and won the election.

    Until they time out, followers vote only for their last leader.
    """
    if f'Heartbeat timeout from "{killed}"' in logs:
        return True
    return 'Heartbeat timeout from ""' in logs and cluster.consul_leader() == killed
