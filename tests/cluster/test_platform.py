"""Tests the running platform without a run: its services, and each fault with its undo."""

import contextlib
import json
import subprocess
import sys
from pathlib import Path
from string import ascii_lowercase

import psutil
import pytest

from lab.adapters.clock import SystemClock
from lab.adapters.kube import PODS as POD_PATH
from lab.adapters.kube import label_selector
from lab.adapters.vault import VaultClient
from lab.backends.kind import prepare
from lab.clusters.kind.cluster import open_main
from lab.core import paths
from lab.core.endpoints import DEFAULT_ENDPOINTS
from lab.core.errors import Unavailable
from lab.core.ledger import Ledger
from lab.core.nodes import KUBELET, PODS_SLICE
from lab.experiments.load import load_experiment
from lab.experiments.vault import DEFAULT_STORAGE, INSTANCE_COUNTS
from lab.faults.table import FAULTS
from lab.platform import overlays
from lab.platform.kube_status import is_pod_ready
from lab.platform.weights import cpu_weights
from lab.runner.heal import HEAL_TIMEOUT_S
from lab.workload.locust import LocalLoadGenerator
from lab.workload.settings import LoadSettings
from tests.cluster.command import (
    DEADLINE_S,
    SMALL_EXPERIMENT,
    kafka_answers,
    status,
    wait_for,
)
from tests.cluster.inject_fault import fault_of
from tests.support.fakes import FakeProgress

pytestmark = pytest.mark.cluster

PODS = 5
"""Each app node gets one pod."""
SETTINGS: dict[str, dict[str, object]] = {
    "churn-pods": {"pods_low": 2, "pods_high": PODS, "half_period_s": 5},
}
"""These faults are not tested with their defaults."""
TESTED_IN_A_RUN = ("stop-broker", "stop-node", "kill-consul-leader", "kill-pod", "slow-network")
CLOCK = SystemClock()
BROKER_HEALED_WITHIN_S = 10.0
"""The lab promises this time from the runner's death. Faults of the workload get longer, because half of the agents restart at once."""


@pytest.fixture(scope="module")
def platform(up):
    up()
    _reset_platform()


@pytest.fixture(autouse=True)
def recovered(platform):
    """Wait until the platform has recovered from the previous test."""
    cluster = open_main()
    # A pod stays Ready for some seconds after its agent was killed, so the nodes are asked first.
    for node in cluster.app_nodes:
        wait_for(lambda node=node: cluster.nodes.run(node, ["pgrep", "-x", "consul"]).code == 0)

    with contextlib.closing(cluster.kube()) as kube:
        wait_for(
            lambda: [is_pod_ready(pod) for pod in kube.pods(label_selector("app"))] == [True] * PODS
        )
    wait_for(kafka_answers)


def test_a_kubelet_that_restarts_leaves_the_pods_weight_alone():
    cluster = open_main()
    node = cluster.app_nodes[0]
    wanted = cpu_weights(50)
    try:
        cluster.set_cpu_weights(50)
        cluster.nodes.shell(node, "systemctl restart kubelet", timeout_s=60)
        wait_for(
            lambda: (
                cluster.nodes.run(
                    node, ["curl", "--fail", "--silent", "http://127.0.0.1:10248/healthz"]
                ).code
                == 0
            )
        )
        assert (
            cluster.nodes.shell(node, "systemctl show --property=Slice --value kubelet").strip()
            == KUBELET
        )
        assert cluster.nodes.shell(node, f"systemctl is-active {PODS_SLICE}").strip() == "active"
        assert cluster.nodes.cpu_weights(node, wanted) == pytest.approx(wanted, rel=0.01)
    finally:
        cluster.set_cpu_weights(1)


def test_queries_from_outside_the_cluster_block_at_its_consul(tmp_path: Path) -> None:
    """Each blocking query is answered once, and then keeps its connection until the app changes."""
    load = LocalLoadGenerator(
        LoadSettings(tmp_path / "locust.csv", 1, 0, CLOCK.now_s(), blocking_queries=20)
    )
    load.start("steady", DEADLINE_S)
    try:
        (watchers,) = [
            child
            for child in psutil.Process().children()
            if "watchers.py" in " ".join(child.cmdline())
        ]
        give_up_s, held, before = CLOCK.now_s() + DEADLINE_S, set[int](), set[int]()
        while len(held) < 20 or held != before:
            assert CLOCK.now_s() < give_up_s, (
                f"{len(held)} of 20 are open, {len(held & before)} of them for 3 s"
            )
            CLOCK.sleep(3)
            before, held = (
                held,
                {
                    line.laddr.port
                    for line in watchers.net_connections()
                    if line.status == psutil.CONN_ESTABLISHED
                },
            )
    finally:
        load.stop()


def test_a_workload_keeps_its_service_when_its_pod_is_replaced() -> None:
    cluster = open_main()

    def instances() -> list[set[str]]:
        return [
            cluster.consul().healthy_instances(f"workload-{letter}")
            for letter in ascii_lowercase[:PODS]
        ]

    wait_for(lambda: {len(service) for service in instances()} == {1}, DEADLINE_S)
    (old,), *others = instances()
    with contextlib.closing(cluster.kube()) as kube:
        kube.delete(f"{POD_PATH}/{old.partition(':')[0]}")

    def is_replaced() -> bool:
        first, *later = instances()
        return len(first) == 1 and old not in first and later == others

    wait_for(is_replaced)


@pytest.mark.long
def test_no_service_is_missing_during_a_rolling_update() -> None:
    cluster, update = open_main(), fault_of("rolling-update", {"pause_s": 60})
    consul, names = cluster.consul(), [f"workload-{letter}" for letter in ascii_lowercase[:PODS]]
    wait_for(lambda: all(consul.healthy_instances(name) for name in names))
    seen = [[consul.healthy_instances(name) for name in names]]

    def has_replaced_a_pod() -> bool:
        seen.append([consul.healthy_instances(name) for name in names])
        return any(now and not now & before for now, before in zip(seen[-1], seen[0], strict=True))

    update.inject(cluster)
    try:
        wait_for(has_replaced_a_pod, DEADLINE_S)
    finally:
        update.heal(cluster)
    assert {len(instances) for services in seen for instances in services} == {1, 2}


def test_vault_instances_that_were_killed_come_back_sealed_and_up_unseals_them(up):
    cluster = open_main()
    wait_for(lambda: sorted(_vault_health_codes()) == [200, 429])
    assert cluster.nodes.run(cluster.core, ["pkill", "-KILL", "-x", "vault"]).code == 0
    wait_for(lambda: _vault_health_codes() == [503, 503])
    up()
    wait_for(lambda: sorted(_vault_health_codes()) == [200, 429])


@pytest.mark.parametrize("name", [name for name in FAULTS if name not in TESTED_IN_A_RUN])
@pytest.mark.parametrize(
    "is_timed",
    [
        pytest.param(False, id="eventually"),
        pytest.param(True, id="in-time", marks=pytest.mark.long),
    ],
)
def test_a_fault_has_an_effect_and_is_healed_when_its_runner_is_killed(
    name: str, is_timed: bool, tmp_path: Path
) -> None:
    settings = SETTINGS.get(name, {})
    cluster, fault = open_main(), fault_of(name, settings)
    assert not fault.is_active(cluster)
    argv = [
        sys.executable,
        "-m",
        "tests.cluster.inject_fault",
        name,
        json.dumps(settings),
        str(tmp_path),
    ]
    run = subprocess.Popen(argv, stdout=subprocess.PIPE, text=True)
    try:
        assert run.stdout is not None
        assert run.stdout.readline() == "injected\n"
        assert fault.is_active(cluster)
        assert [entry.fault for entry in Ledger(paths.FAULT_LEDGER_FILE).open_entries()] == [name]
    finally:
        run.kill()
        run.communicate()
    changes = [
        json.loads(line).get("change")
        for line in (tmp_path / "history.jsonl").read_text(encoding="utf-8").splitlines()
    ]
    assert changes == [None, "open", "injected", "witnessed"]
    promised_s = BROKER_HEALED_WITHIN_S if fault.target == "broker" else HEAL_TIMEOUT_S
    wait_for(
        lambda: not Ledger(paths.FAULT_LEDGER_FILE).open_entries(),
        promised_s if is_timed else DEADLINE_S,
    )
    assert not fault.is_active(cluster)
    assert status()["open_faults"] == []


def _reset_platform():
    experiment = load_experiment(SMALL_EXPERIMENT, [f"workload.pods={PODS}"])
    prepare.reset_cluster(
        prepare.Preparation(
            FakeProgress(), open_main(), experiment, overlays.Overlay.from_experiment(experiment)
        )
    )


def _vault_health_codes() -> list[int]:
    """Return the HTTP status of each instance's health check, or 0 while it does not answer."""
    found = []
    for number in range(INSTANCE_COUNTS[DEFAULT_STORAGE]):
        try:
            found.append(VaultClient(number, DEFAULT_ENDPOINTS).health().status)
        except Unavailable:
            found.append(0)
    return found
