"""Takes every action on the real cluster, ends its process without warning, and asks the machine at each point."""

import contextlib
import json
import subprocess

import psutil
import pytest

from lab.clusters.kind.cluster import open_main
from lab.core.ledger import Ledger
from lab.core.paths import FAULT_LEDGER_FILE
from lab.experiments.runbook_files import parse_manual_action
from lab.faults.operator_action import Targets
from lab.history.history import HISTORY_FILE, History, HistoryWriter
from lab.history.recorder import Recorder
from lab.runner.actions import ActionRunner
from tests.cluster.command import LAB, SMALL, docker, lab, verdict, wait_for
from tests.support.fakes import FakeWatchdog

pytestmark = pytest.mark.cluster

PODS, QUERIES, STEPS = 4, 20, 5
RUNBOOK = """
runbook:
  - {action: do-nothing, after_link: 0, wait_s: 5}
  - {action: shed-queries, keep_share: 0.25, for_s: null, steps: 2, step_s: 1}
  - {action: pause-shippers, for_s: null}
  - {action: scale-app, keep_share: 0.5, for_s: null}
  - {action: stop-evictions, wait_s: 2}
"""
KUBECTL = ("kubectl", "--kubeconfig", "/etc/kubernetes/admin.conf", "--namespace", "lab")
READ_QUOTA = (
    "cat /sys/fs/cgroup/$1/cpu.max 2>/dev/null || cat /sys/fs/cgroup/cpu/$1/cpu.cfs_quota_us"
)
LIST_PROCESSES = "for p in /proc/[0-9]*; do echo $(cut -d' ' -f3 $p/stat) $(tr '\\0' ' ' < $p/cmdline); done 2>/dev/null"


def processes(nodes, word):
    """Return the state and the command line of the nodes' processes that have this word in it."""
    return [
        line
        for node in nodes
        for line in docker("exec", node, "sh", "-c", LIST_PROCESSES).splitlines()
        if word in line
    ]


def ask_machine(cluster):
    """Read what the actions change through Docker, without the node agent."""
    managers = processes([cluster.control], "kube-controller-manager --")
    return {
        "replicas": int(
            docker(
                "exec",
                cluster.control,
                *KUBECTL,
                "get",
                "deployment/app",
                "--output=jsonpath={.spec.replicas}",
            )
        ),
        "shippers paused": {
            line.startswith("T") for line in processes(cluster.app_nodes, "logger.py")
        },
        "evictions stopped": ["-taint-eviction-controller" in line for line in managers],
    }


def open_queries(runner, states=(psutil.CONN_ESTABLISHED,)):
    for child in psutil.Process(runner.pid).children():
        with contextlib.suppress(psutil.Error):
            if any(word.endswith("watchers.py") for word in child.cmdline()):
                return sum(
                    connection.status in states for connection in child.net_connections("tcp")
                )
    return None


@pytest.mark.long
def test_triggered_actions_take_effect_and_are_undone_when_the_run_is_killed(up, tmp_path):
    up()
    run, cluster, log = tmp_path / "run", open_main(), tmp_path / "log"
    (tmp_path / "all.yaml").write_text(RUNBOOK)
    own = (
        f"workload.pods={PODS}",
        f"workload.watches={QUERIES}",
        "steady_s=15",
        "outage_s=20",
        "faults.0.heal_at_s=20",
    )
    settings = [*SMALL, *(word for setting in own for word in ("--set", setting))]
    command = [
        *LAB,
        "run",
        "rehearsal",
        "--hold",
        "--runbook",
        str(tmp_path / "all.yaml"),
        "--out",
        str(run),
        *settings,
    ]

    def events(kind, change):
        assert runner.poll() is None, log.read_text()
        history = History.read(run / HISTORY_FILE) if (run / HISTORY_FILE).exists() else History([])
        return [event for event in history.events_of(kind) if event["change"] == change]

    with (
        log.open("w") as output,
        subprocess.Popen(command, stdout=output, stderr=subprocess.STDOUT) as runner,
    ):
        try:
            wait_for(lambda: events("fault", "injected"), 900)
            wait_for(lambda: len(events("action", "witnessed")) == STEPS, 180)
            acted = {"replicas": PODS // 2, "shippers paused": {True}, "evictions stopped": [True]}
            wait_for(lambda: ask_machine(cluster) == acted, 60)
            wait_for(lambda: open_queries(runner) == QUERIES // 4, 30)
            assert lab("act", "shed-queries", "--release").code == 0
            # A closed query whose service has not changed is still at Consul, and is opened again only when it ends there.
            wait_for(
                lambda: (
                    open_queries(runner, (psutil.CONN_ESTABLISHED, psutil.CONN_FIN_WAIT2))
                    == QUERIES
                ),
                60,
            )
            wait_for(lambda: open_queries(runner) > QUERIES // 4, 60)
        finally:
            runner.kill()

    wait_for(lambda: not Ledger(FAULT_LEDGER_FILE).open_entries(), 180)
    wait_for(
        lambda: (
            ask_machine(cluster)
            == {"replicas": PODS, "shippers paused": {False}, "evictions stopped": [False]}
        ),
        120,
    )
    lab("judge", str(run))
    found = verdict(run)
    assert [action["status"] for action in found["recovery"]["actions"]] == ["effective"] * STEPS, (
        json.dumps(found)
    )
    assert found["recovery"]["counted_from_s"] >= found["links"][0]["fired_at_s"] + 5
    assert found["recovery"]["status"] == "not recovered"


def test_added_cpu_follows_the_current_caps_and_the_agent_takes_it_back_when_its_client_is_gone(
    up, tmp_path
):
    """The test sets the caps itself, because sizing the nodes in a run takes minutes."""
    up()
    cluster, own = open_main(), open_main()
    nodes = [cluster.app_nodes[0], cluster.core]
    servers = cluster.nodes.consul_cgroups(cluster.core)

    def quotas_us():
        places = [
            *((node, "") for node in nodes),
            *((cluster.core, group) for group in servers.values()),
        ]
        return [
            int(docker("exec", node, "sh", "-c", READ_QUOTA, "sh", group).split()[0])
            for node, group in places
        ]

    recorder = Recorder(HistoryWriter(tmp_path / HISTORY_FILE, own.clock))
    actions = ActionRunner(
        "test", Targets(own), Ledger(tmp_path / "ledger.jsonl"), recorder, FakeWatchdog()
    )
    try:
        cluster.cap({**dict.fromkeys(cluster.app_nodes, 0.5), cluster.core: 0.6})
        cluster.cap_consul_servers(0.3)
        for name, factor in (("add-app-cpu", "2"), ("add-consul-cpu", "3")):
            assert actions.start(
                parse_manual_action(name, {"factor": factor}), None, own.clock.now_s() + 600
            ).is_witnessed
        assert quotas_us() == [100_000, 180_000, 450_000, 450_000, 450_000], (
            "the servers have a period of 0.5 s"
        )
        own.nodes.transport.close()
        wait_for(lambda: quotas_us() == [50_000, 60_000, 150_000, 150_000, 150_000], 60)
    finally:
        cluster.remove_cpu_limits()
    assert [
        cluster.nodes.cpu_settings(cluster.core, group).cap_cores for group in servers.values()
    ] == [0, 0, 0]
