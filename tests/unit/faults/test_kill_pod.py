"""Tests which pods kill-pod chooses and when, and what the verdict and the summary make of them."""

from contextlib import closing

import pytest

from lab.core.cluster import ListedPod
from lab.core.ledger import Ledger
from lab.faults.kill_pod import KillPod
from lab.history.history import HistoryWriter
from lab.history.recorder import Recorder
from lab.report.run.sentence import summarize_run
from lab.runner.injector import FaultInjector
from tests.support.fakes import FakeClock, FakeCluster, FakeWatchdog
from tests.support.histories import APP_NODES, OUTAGE, baseline


def with_pods(prefix="app"):
    """Return a cluster with ten Ready pods and one that is not, and the list of what is done to them."""
    cluster, done = FakeCluster(clock=FakeClock()), []
    pods = [
        ListedPod(
            f"{prefix}-{n}", f"uid-{n}", cluster.app_nodes[n % 2], "", f"10:{n:02}", is_ready=n < 10
        )
        for n in range(11)
    ]
    cluster.list_pods = lambda _: pods[::-1] if prefix != "app" else pods
    cluster.delete_pod = lambda name: done.append(("delete", name))
    cluster.agent.kill_pod = lambda node, uid: done.append(("kill", uid))
    cluster.agent.run = lambda node, argv, timeout_s: (
        0 if cluster.agent.files.get(argv[2]) else 1,
        "",
    )
    return cluster, done


def chosen(seed, prefix="app", pods=3):
    fault = KillPod(fault="kill-pod", pods=pods).with_seed(seed)
    return [name.removeprefix(prefix) for name in fault.hit_pods(with_pods(prefix)[0], 0)]


def test_the_seed_chooses_the_pods_whatever_their_names():
    assert chosen(1) == chosen(1, prefix="other") != chosen(2)
    assert sorted(chosen(1, pods=50)) == [f"-{number}" for number in range(10)]


def test_the_processes_die_before_the_pod_is_deleted():
    cluster, done = with_pods()
    (name,) = KillPod(fault="kill-pod").hit_pods(cluster, 0)
    assert done == [("kill", name.replace("app", "uid")), ("delete", name)]


@pytest.mark.parametrize(
    ("every_s", "times_s"), [(None, [0]), (15, [0, 15, 30]), (20, [0, 20, 40])]
)
def test_the_runner_kills_once_or_at_the_interval_and_records_the_pods(tmp_path, every_s, times_s):
    (cluster, _), events = with_pods(), []
    with closing(
        HistoryWriter(tmp_path / "history.jsonl", cluster.clock, [events.append])
    ) as history:
        injector = FaultInjector(
            "run", cluster, Ledger(tmp_path / "ledger.jsonl"), Recorder(history), FakeWatchdog()
        )
        injector.inject(
            0,
            KillPod(fault="kill-pod", every_s=every_s, heal_at_s=45),
            cluster.clock.now_s() + 45,
            0,
        )
        for _ in range(60):
            cluster.clock.sleep(1)
            injector.advance()
            while injector.has_pending_change(0):
                injector.advance()
    assert [(event.at_s, len(event["pods"])) for event in events if event["change"] == "hit"] == [
        (at_s, 1) for at_s in times_s
    ]


def test_the_history_has_a_hit_that_found_no_pod(tmp_path):
    (cluster, _), events = with_pods(), []
    cluster.list_pods = lambda _: []
    with closing(
        HistoryWriter(tmp_path / "history.jsonl", cluster.clock, [events.append])
    ) as history:
        injector = FaultInjector(
            "run", cluster, Ledger(tmp_path / "ledger.jsonl"), Recorder(history), FakeWatchdog()
        )
        injector.inject(
            0, KillPod(fault="kill-pod", every_s=20, heal_at_s=45), cluster.clock.now_s() + 45, 0
        )
    assert [event["pods"] for event in events if event["change"] == "hit"] == [[]]


def killed(pods, recorded, ready=True):
    """Return a run in which these pods die with their agents, while the fault has recorded only some of them."""
    story = baseline().asking(faults=[{"fault": "kill-pod"}])
    for change, fields in (
        ("injected", {"effects": ["pods-killed"]}),
        ("hit", {"pods": recorded}),
        ("witnessed", {}),
    ):
        story.add(OUTAGE, "fault", fault="kill-pod", target="pods", change=change, **fields)
    for place, pod in enumerate(pods):
        story.add(OUTAGE + 0.1, "pod", pod=pod, node=APP_NODES[0], change="deleted", reason="")
        story.add(
            OUTAGE + 0.2, "pod", pod=f"new-{place}", node=APP_NODES[1], change="created", reason=""
        )
        if ready:
            story.add(
                OUTAGE + 4 + place,
                "pod",
                pod=f"new-{place}",
                node=APP_NODES[1],
                change="running",
                reason="",
            )
    story.members(pods, OUTAGE + 8, "failed").members(
        [f"new-{place}" for place in range(len(pods))], OUTAGE + 5, "alive"
    )
    return story.add(OUTAGE + 45, "fault", fault="kill-pod", target="pods", change="healed")


@pytest.mark.parametrize(
    ("pods", "ready", "said"),
    [
        (["app-00"], True, "1 pod was killed, and its replacement was Ready after 4 s."),
        (
            ["app-00", "app-01"],
            True,
            "2 pods were killed, and their replacements were Ready after 4 s to 5 s.",
        ),
        (["app-00"], False, "1 pod was killed, and none had a Ready replacement by the end."),
    ],
)
def test_the_summary_gives_the_time_to_replace_the_pods_and_the_failed_requests(pods, ready, said):
    summary = " ".join(summarize_run(*killed(pods, pods, ready).judged()).split())
    assert summary.startswith(said)
    assert "user requests failed" in summary


@pytest.mark.parametrize(("recorded", "status"), [(8, "quiet"), (1, "fired")])
def test_only_the_agents_of_the_killed_pods_are_excused(recorded, status):
    pods = [f"app-0{number}" for number in range(8)]
    assert killed(pods, pods[:recorded]).link(5).status == status


def test_the_summary_names_only_the_other_faults_that_it_has_not_described():
    measured = {
        "path": "clients-to-kafka",
        "delay_ms": 100,
        "held": 10,
        "dropped": 0,
        "not_held": 0,
    }
    story = killed(["app-00"], ["app-00"])
    for name, at_heal in (("slow-network", {"measured": measured}), ("stress-node", {})):
        story.add(OUTAGE, "fault", fault=name, target="any", change="injected", effects=[])
        story.add(OUTAGE + 45, "fault", fault=name, target="any", change="healed", **at_heal)
    summary = summarize_run(*story.judged())
    assert "between Kafka and its clients" in summary
    assert "The run also injected stress-node." in summary
