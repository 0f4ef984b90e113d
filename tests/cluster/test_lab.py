"""Tests the whole lab on the real stack: a killed bring-up, up, baseline, faults, a power cut, killed runners, cascade, down.

What baseline must not show is in test_vault_secrets.py, which runs right after it (conftest.py).

The tests of this file depend on one another and run in the order they stand in.
"""

import contextlib
import json
import signal
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from string import ascii_lowercase

import psutil
import pytest

from lab.adapters import plain_http
from lab.adapters.clock import SystemClock
from lab.adapters.consul import Consul
from lab.adapters.docker import Docker
from lab.adapters.kafka import Broker
from lab.adapters.kube import DEPLOYMENTS
from lab.adapters.kube import PODS as POD_PATH
from lab.agent.nodes import thaw_frozen_cgroups
from lab.checkers import speed
from lab.checkers.run_times import RunTimes
from lab.checkers.series import has_enough_samples, samples_after_steady, series_percentile, steady_values
from lab.clusters.kind import bring_up, engine
from lab.clusters.kind.cluster import open_clusters, open_main
from lab.core import paths
from lab.core.errors import Aborted
from lab.core.ledger import Ledger
from lab.experiments.load import load_experiment
from lab.experiments.neighbour import is_neighbour
from lab.faults.table import ACTIONS
from lab.history.history import History
from lab.images import nodes
from lab.platform import overlays
from lab.platform.weights import CPU_WEIGHTS
from lab.runner.heal import HEAL_TIMEOUT_S
from lab.workload.locust import LoadSettings, LocalLoadGenerator
from tests.cluster.command import LAB, PODS, SMALL, cascade_happens, lab, status, verdict, wait_for
from tests.cluster.inject_fault import action_of
from tests.cluster.machine import dying_cgroups, machine
from tests.cluster.watched import WatchedRun

pytestmark = pytest.mark.cluster

LONG = pytest.mark.long
NODES = 7
SETTINGS: dict[str, dict[str, object]] = {
    "churn-pods": {"pods_low": 5, "pods_high": PODS, "half_period_s": 5},
    "redeploy-agents": {"key": "unchanged"},
}
"""These faults are not tested with their defaults."""
CLOCK = SystemClock()
HEALED_WITHIN_S = 10.0
"""The lab promises that Kafka answers and no fault is open this long after the runner's death. Faults of the workload get longer,
because half of the agents restart at once.
"""

DEAD_GROUPS = 100
"""Fewer than 20 dead cgroups remain just after `lab down`, and hundreds if the lab does not remove them."""

RECOVERED_WITHIN_S = 120.0
"""After `churn-pods`, all pods are back within 20 s, or later on a slower machine."""


@LONG
def test_after_a_killed_bring_up_down_leaves_nothing(before: dict[str, object]) -> None:
    """The bring-up is killed together with its engine and the nodes that it had started."""
    starting = subprocess.Popen([*LAB, "up"], stdout=subprocess.DEVNULL)
    try:
        wait_for(lambda: _running_nodes() == NODES or starting.poll() is not None, 3600)  # on a new machine images are built first
        assert starting.poll() is None
    finally:
        starting.kill()
        starting.wait()
    if engine.own_dockerd_pid() is None:
        pytest.skip("the engine is not the lab's own")
    _kill_engine()
    assert lab("down").code == 0
    assert machine() == before
    assert status() == {"clusters": [], "open_faults": [], "leftovers": []}


def test_up_starts_everything_and_a_second_call_changes_nothing(before: dict[str, object], up: Callable[[], None]) -> None:
    assert before["state"] is False
    up()
    assert status() == {"clusters": ["cascade-lab"], "open_faults": [], "leftovers": []}
    again = lab("up", timeout_s=60)
    assert again.code == 0
    assert "was already running" in again.words
    with contextlib.closing(open_main().kube()) as kube:
        assert overlays.is_applied(kube, overlays.Overlay.from_experiment(load_experiment("cascade")))  # `cascade` then needs no restart.
    nodes.remove_build_leftovers()  # Every image build starts with this cleanup, which must not remove the nodes.
    assert status() == {"clusters": ["cascade-lab"], "open_faults": [], "leftovers": []}


def test_baseline_fires_nothing_and_loses_no_line(baseline: WatchedRun) -> None:
    found = verdict(baseline.folder)
    assert baseline.code == 0, found["reasons"]
    assert {link["status"] for link in found["links"]} == {"quiet"}
    logs = dict(found["logs"])
    assert logs["written"] == logs["delivered"] > 0


def test_queries_from_outside_the_cluster_block_at_its_consul(baseline: WatchedRun, tmp_path: Path) -> None:
    """Each blocking query is answered once, and then keeps its connection until the app changes."""
    load = LocalLoadGenerator(LoadSettings(tmp_path / "locust.csv", 1, 0, CLOCK.now_s(), watches=20))
    load.start("steady", RECOVERED_WITHIN_S)
    try:
        (watchers,) = [child for child in psutil.Process().children() if "watchers.py" in " ".join(child.cmdline())]
        give_up_s, held, before = CLOCK.now_s() + RECOVERED_WITHIN_S, set[int](), set[int]()
        while len(held) < 20 or held != before:
            assert CLOCK.now_s() < give_up_s, f"{len(held)} of 20 are open, {len(held & before)} of them for 3 s"
            CLOCK.sleep(3)
            before, held = held, {line.laddr.port for line in watchers.net_connections() if line.status == psutil.CONN_ESTABLISHED}
    finally:
        load.stop()


def test_a_workload_keeps_its_service_when_its_pod_is_replaced(baseline: WatchedRun) -> None:
    cluster = open_main()

    def instances() -> list[set[str]]:
        return [cluster.consul().healthy_instances(f"workload-{letter}") for letter in ascii_lowercase[:PODS]]

    wait_for(lambda: all(instances()), RECOVERED_WITHIN_S)
    (old,), *others = instances()
    with contextlib.closing(cluster.kube()) as kube:
        kube.delete(f"{POD_PATH}/{old.partition(':')[0]}")
    wait_for(lambda: instances()[0] - {old}, RECOVERED_WITHIN_S)
    (new,), *later = instances()
    assert (new != old, later) == (True, others)


def test_no_service_is_missing_during_a_rolling_update(baseline: WatchedRun) -> None:
    cluster, update = open_main(), action_of("rolling-update", {"pause_s": 60})
    consul, names = cluster.consul(), [f"workload-{letter}" for letter in ascii_lowercase[:PODS]]
    _await_pods()
    seen = [[consul.healthy_instances(name) for name in names]]

    def has_replaced_a_pod() -> bool:
        seen.append([consul.healthy_instances(name) for name in names])
        return any(now and not now & before for now, before in zip(seen[-1], seen[0], strict=True))

    update.inject(cluster)
    try:
        wait_for(has_replaced_a_pod, RECOVERED_WITHIN_S)
    finally:
        update.heal(cluster)
    assert {len(instances) for services in seen for instances in services} == {1, 2}


def test_app_nodes_get_one_core_and_all_of_them_back(up: Callable[[], None]) -> None:
    if not status()["clusters"]:
        up()
    cluster = open_main()
    inits = [psutil.Process(cluster.docker.inspect(node)["State"]["Pid"]) for node in cluster.app_nodes]
    cluster.pin_app_nodes()
    assert {len(init.cpu_affinity()) for init in inits} == {1}
    cluster.remove_cpu_limits()
    assert {len(init.cpu_affinity()) for init in inits} == {cluster.cores}


@pytest.mark.parametrize(
    "name", [name for name in ACTIONS if name != "stop-broker"]
)  # the remedy is the last: it leaves the pods half replaced
def test_a_fault_has_an_effect_and_is_healed_when_its_runner_is_killed(name: str, tmp_path: Path) -> None:
    """The test uses the pods that baseline has left, once all have recovered from the previous fault."""
    settings = SETTINGS.get(name, {})
    _await_pods()
    cluster, fault = open_main(), action_of(name, settings)
    assert not fault.is_active(cluster)
    argv = [sys.executable, "-m", "tests.cluster.inject_fault", name, json.dumps(settings), str(tmp_path)]
    run = subprocess.Popen(argv, stdout=subprocess.PIPE, text=True)
    try:
        assert run.stdout is not None
        assert run.stdout.readline() == "injected\n"
        assert fault.is_active(cluster)
        assert [entry.fault for entry in Ledger(paths.FAULT_LEDGER_FILE).open_entries()] == [name]
    finally:
        run.kill()
        run.communicate()
    killed_s = CLOCK.now_s()
    changes = [json.loads(line).get("change") for line in (tmp_path / "history.jsonl").read_text(encoding="utf-8").splitlines()]
    assert changes == [None, "open", "injected", "witnessed"]
    while Ledger(paths.FAULT_LEDGER_FILE).open_entries():
        assert CLOCK.now_s() - killed_s < (HEALED_WITHIN_S if fault.target == "broker" else HEAL_TIMEOUT_S)
        CLOCK.sleep(0.2)
    assert not fault.is_active(cluster)
    assert status()["open_faults"] == []


@LONG
def test_after_a_killed_engine_up_makes_a_new_cluster(up: Callable[[], None]) -> None:
    """A power cut leaves stopped containers and a stopped engine."""
    if not status()["clusters"]:  # the cluster after the faults will do
        up()
    if engine.own_dockerd_pid() is None:
        pytest.skip("the engine is not the lab's own")
    _kill_engine()
    left = status()
    assert left["clusters"] == []
    assert left["leftovers"]
    answer = lab("up", timeout_s=600)
    assert answer.code == 0, answer.text
    assert "Removing the old cluster" in answer.words  # the engine starts some nodes again, without their routes
    assert status() == {"clusters": ["cascade-lab"], "open_faults": [], "leftovers": []}


@pytest.mark.parametrize(
    "phase", [pytest.param("steady", marks=LONG), "outage", pytest.param("flood", marks=LONG), pytest.param("recovery", marks=LONG)]
)
def test_a_killed_runner_leaves_no_fault_open(phase: str, tmp_path: Path, up: Callable[[], None]) -> None:
    up()
    run = _small_cascade(tmp_path, "--set", "workload.flood_lines_per_s=300")
    try:
        _await_phase(tmp_path, phase, run)
        second = lab("run", "baseline", "--out", str(tmp_path / "second"))
        assert second.code == 2
        assert str(run.pid) in second.text
    finally:
        run.send_signal(signal.SIGKILL)
        run.wait()
    killed_s = CLOCK.now_s()
    while (seen := status())["open_faults"] or seen["leftovers"]:
        assert CLOCK.now_s() - killed_s < HEALED_WITHIN_S, seen
    assert _kafka_answers()


def test_a_stopped_broker_is_started_again_when_its_runner_is_killed(tmp_path: Path, up: Callable[[], None]) -> None:
    """This fault needs its own Kafka manifest, so it is tested in a run and not on the pods that baseline has left."""
    up()
    outage = ["--set", "outage_s=120", "--set", "faults=[{fault: stop-broker, heal_at_s: 120}]", "--set", "faults.0.heal_at_s=120"]
    run = _small_cascade(tmp_path, *outage)
    try:
        _await_phase(tmp_path, "outage", run)
        assert status()["open_faults"] == ["stop-broker"]
        assert not _kafka_answers()
    finally:
        run.kill()
        run.wait()
    wait_for(lambda: not status()["open_faults"], HEALED_WITHIN_S)
    wait_for(_kafka_answers, RECOVERED_WITHIN_S)


def test_a_lost_pinning_stops_the_run_before_the_fault(tmp_path: Path, up: Callable[[], None]) -> None:
    up()
    run = _small_cascade(tmp_path, "--set", "shape.capped=true", "--set", "shape.cap_multiple=2", "--set", "shape.adapt=false")
    try:
        _await_phase(tmp_path, "steady", run)
        cluster = open_main()
        cluster.docker.set_cpus(cluster.app_nodes[0], range(cluster.cores))
        assert run.wait(120) == Aborted.exit_code
    finally:
        run.kill()
    assert f"{cluster.app_nodes[0]} is not pinned" in " ".join((tmp_path / "output").read_text(encoding="utf-8").split())
    assert History.read(tmp_path / "run" / "history.jsonl").first_event("fault") is None


@LONG
def test_a_neighbour_is_in_the_pool_and_what_a_killed_run_leaves_of_it_is_healed(tmp_path: Path, up: Callable[[], None]) -> None:
    """The neighbour's behaviour under a fault is left to `lab run shared-gossip`, which takes 6 minutes."""
    up()
    run = _small_cascade(tmp_path, "--set", "neighbour.pods=2", "--set", "steady_s=120")  # killed before it is over
    try:
        _await_phase(tmp_path, "steady", run)
        assert status() == {"clusters": ["cascade-lab", "cascade-lab-neighbour"], "open_faults": [], "leftovers": []}
        alive = {name for name, state in Consul(open_clusters()[1].agents_port, keep=False).members().items() if state == "alive"}
        assert sum(is_neighbour(name) for name in alive) == 2
        assert len(alive) == 2 + 2 + 3  # the pods of the first cluster, and the servers
    finally:
        run.send_signal(signal.SIGKILL)
        run.wait()
    left = status()
    assert left["clusters"] == ["cascade-lab"]
    assert {"container cascade-lab-neighbour-control-plane", "container cascade-lab-neighbour-worker"} <= set(left["leftovers"])
    killed_s = CLOCK.now_s()
    assert lab("heal").code == 0
    while (seen := status())["leftovers"]:
        assert CLOCK.now_s() - killed_s < HEAL_TIMEOUT_S, seen
    assert seen == {"clusters": ["cascade-lab"], "open_faults": [], "leftovers": []}


@LONG
def test_small_clusters_share_the_load_and_what_a_killed_run_leaves_of_them_is_removed(tmp_path: Path, up: Callable[[], None]) -> None:
    up()
    small = ["clusters.count=2", "clusters.app_nodes=2", "workload.pods=4", "shape.capped=false", "steady_s=15"]
    short = ["faults=[]", "outage_s=0", "recovery_s=35", "metastable_after_s=30", "expected={verdict: held, links: []}"]
    command = ["run", "small-clusters", *(word for setting in (*small, *short) for word in ("--set", setting))]
    assert lab(*command, "--out", str(tmp_path / "whole")).code == 0
    verdict = json.loads((tmp_path / "whole" / "verdict.json").read_text())
    assert [(each["pods"], each["outcome"]) for each in verdict["evidence"]["blast_radius"]["clusters"]] == [(2, "unaffected")] * 2
    assert verdict["logs"]["delivered"] > 0.9 * verdict["logs"]["written"], "the second cluster's loggers reach Kafka"
    assert not Docker().nodes()

    run = subprocess.Popen([*LAB, *command, "--out", str(tmp_path / "killed")], stdout=subprocess.DEVNULL)
    try:
        wait_for(lambda: run.poll() is not None or bool(Docker().nodes("cascade-lab-neighbour")), 300)
    finally:
        run.send_signal(signal.SIGKILL)
    assert run.wait() == -signal.SIGKILL
    assert lab("heal").code == 0
    assert not Docker().nodes() + Docker().nodes("cascade-lab-neighbour")


def test_the_cascade_really_happens(tmp_path: Path, up: Callable[[], None]) -> None:
    """The run also measures what its verdict rests on, and leaves a usable lab."""
    up()
    folder, answer = cascade_happens(tmp_path)
    history, cluster = History.read(folder / "history.jsonl"), open_main()
    times, experiment = RunTimes.from_history(history), history.header["experiment"]
    assert times is not None
    assert steady_values(history.samples("consul_open_queries"), times)[-1] == pytest.approx(experiment["workload"]["watches"], rel=0.1)
    assert history.targets("pods_cpu_weight") == sorted(cluster.app_nodes)
    assert speed.speed_up(history, times)
    weights = samples_after_steady(history.samples("pods_cpu_weight"), times)
    assert has_enough_samples(weights)
    assert series_percentile(weights, 0.5) == pytest.approx(100 * experiment["shape"]["pods_weight"], rel=0.01)

    assert "does not answer yet" not in answer.words
    servers = cluster.nodes.consul_cgroups(cluster.core).values()
    places = [*((node, "") for node in cluster.roles), *((cluster.core, group) for group in servers)]
    assert [cluster.nodes.cpu_settings(*place).cap_cores for place in places] == [0] * (NODES + 3)
    assert {weight for node in cluster.app_nodes for weight in cluster.nodes.cpu_weights(node, CPU_WEIGHTS).values()} == {100}
    shown = json.loads(lab("status", "--json").text)
    assert (shown["nodes_ready"], shown["nodes"], shown["pods_wanted"]) == (NODES, NODES, experiment["workload"]["pods"])
    assert shown["pods_running"] > 0
    wait_for(lambda: plain_http.request("GET", cluster.endpoints.balancer, "/", timeout_s=30).status == 200, HEALED_WITHIN_S)
    assert bring_up.why_unusable(cluster) == "it lost nodes in the last run"


def test_down_leaves_nothing(before: dict[str, object], up: Callable[[], None]) -> None:
    if not status()["clusters"]:  # the cluster after the cascade will do
        up()
    assert lab("down").code == 0
    assert machine() == before
    assert dying_cgroups() < DEAD_GROUPS
    assert status() == {"clusters": [], "open_faults": [], "leftovers": []}


def _await_pods() -> None:
    """Wait for all pods, because a pool that is still starved by the previous fault reacts late to the next one."""
    with contextlib.closing(open_main().kube()) as kube:
        wait_for(lambda: kube.get(f"{DEPLOYMENTS}/app").get("status", {}).get("readyReplicas") == PODS, RECOVERED_WITHIN_S)


def _small_cascade(folder: Path, *more: str) -> subprocess.Popen[bytes]:
    """Start a small cascade. Its files go to `run`, and its output to `output`."""
    with (folder / "output").open("wb") as output:
        return subprocess.Popen(
            [*LAB, "run", "cascade", "--out", str(folder / "run"), *SMALL, *more], stdout=output, stderr=subprocess.STDOUT
        )


def _await_phase(folder: Path, phase: str, run: subprocess.Popen[bytes]) -> None:
    """Wait until the phase has begun and, in an outage, until the fault has had its effect."""
    history = folder / "run" / "history.jsonl"
    give_up_s = CLOCK.now_s() + 400
    wanted = ("fault", "change", "witnessed") if phase == "outage" else ("phase", "phase", phase)
    while CLOCK.now_s() < give_up_s and run.poll() is None:
        lines = history.read_text(encoding="utf-8").splitlines(keepends=True) if history.exists() else []
        events = [json.loads(line) for line in lines if line.endswith("\n")]
        if any(event["kind"] == wanted[0] and event.get(wanted[1]) == wanted[2] for event in events):
            return
        CLOCK.sleep(0.5)
    pytest.fail(f"the run did not reach {phase}:\n{(folder / 'output').read_text(encoding='utf-8')}")


def _kill_engine() -> None:
    """Send SIGKILL to dockerd, its containerd and everything in the node containers, as nearly at once as possible.

    A runc that is killed while it has frozen a cgroup leaves processes behind (see `thaw_frozen_cgroups`), which a power cut would not.
    """
    mark = str(engine.ENGINE_RUN_FOLDER)
    with contextlib.closing(Docker()) as docker:
        nodes = docker.nodes()
        inits = [docker.inspect(node.name)["State"]["Pid"] for node in nodes]
    engines = [process.pid for process in psutil.process_iter(["cmdline"]) if mark in " ".join(process.info["cmdline"] or [])]
    killed = [psutil.Process(pid) for pid in (*engines, *inits) if psutil.pid_exists(pid)]
    for process in killed:
        with contextlib.suppress(psutil.NoSuchProcess):
            process.kill()
    _, alive = psutil.wait_procs(killed, timeout=5)
    for node in nodes if alive else ():
        thaw_frozen_cgroups(node.id)
    _, alive = psutil.wait_procs(alive, timeout=25)
    assert not alive


def _running_nodes() -> int:
    """Count the running node containers."""
    if engine.find_running_engine() is None:
        return 0
    with contextlib.closing(Docker()) as docker:
        return sum(docker.inspect(node.name)["State"]["Pid"] > 0 for node in docker.nodes())


def _kafka_answers() -> bool:
    with contextlib.closing(Broker(CLOCK)) as broker:
        return broker.answers(2.0)
