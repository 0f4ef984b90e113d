"""These tests run a platform with four fixes: gossip encryption, Vault's integrated storage, rsyslog, and a user's component.

The key is in a file of its own, used by every agent, and in nothing that a real run shows, writes or starts. Vault asks Consul for nothing.
"""

import json
import stat
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

import pytest

from lab.adapters.clock import SystemClock
from lab.adapters.consul import ConsulClient
from lab.adapters.docker import Docker
from lab.adapters.kube import NAMESPACE, Kube, Object, label_selector
from lab.adapters.secrets import VaultKeys
from lab.adapters.vault import VaultClient
from lab.clusters.kind.cluster import open_main
from lab.core import paths
from lab.core.cluster import Cluster
from lab.core.endpoints import DEFAULT_ENDPOINTS
from lab.core.errors import LabError, Unavailable
from lab.experiments.vault import ACTIVE_STATUS, INSTANCE_COUNTS
from lab.platform import overlays
from lab.platform.gossip_key import KEYS_DIR
from lab.platform.kube_status import is_pod_ready
from tests.cluster.command import build_plain_logger, verdict
from tests.cluster.watched import WatchedRun, watched

pytestmark = [pytest.mark.cluster, pytest.mark.long]

SHORT = (
    "workload.pods=2",
    "shape.capped=false",
    "workload.lines_per_request=20",
    "steady_s=10",
    "outage_s=5",
    "flood_s=5",
    "recovery_s=10",
    "metastable_after_s=5",
)
FIXES = ("consul.encryption=on", "vault.storage=raft", "workload.shipper=rsyslog")
FIXES += ("rest_of_pool.members=0",)  # The stand-in has no key.
SERVERS = ("pkill", "-f", "^consul agent .*server[.]hcl")
COMPONENT = """apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - patch: '[{"op": "add", "path": "/spec/template/metadata/annotations", "value": {"remedy": "mine"}}]'
    target: {kind: Deployment, name: app}
"""
REDEPLOYED_WITHIN_S = 90.0
"""This allows for two pods on uncapped nodes, the servers' restart, and a kubelet that takes up to 30 s to write their files."""


@pytest.fixture(scope="module")
def guarded(tmp_path_factory: pytest.TempPathFactory, up: Callable[[], None]) -> WatchedRun:
    """Run a short baseline with the fixes."""
    up()
    mine = tmp_path_factory.mktemp("mine")
    (mine / "kustomization.yaml").write_text(COMPONENT, encoding="utf-8")
    return watched(
        "baseline",
        tmp_path_factory.mktemp("guarded") / "run",
        *SHORT,
        *FIXES,
        f"components=[{mine}]",
    )


def key() -> bytes:
    return (KEYS_DIR / "gossip-1.key").read_bytes()


def test_only_the_owner_can_read_the_gossip_key_file(guarded: WatchedRun) -> None:
    assert {stat.S_IMODE(file.stat().st_mode) for file in KEYS_DIR.iterdir()} == {0o600}
    assert key() in guarded.secrets


def test_all_members_join_the_encrypted_pool(guarded: WatchedRun) -> None:
    """Without a working key, the other tests would search for a secret that was never used."""
    lines = [
        json.loads(line)
        for line in (guarded.folder / "history.jsonl").read_text(encoding="utf-8").splitlines()
    ]
    alive = [line["value"] for line in lines if line.get("series") == "members_alive"]
    assert max(value for value in alive if value is not None) == 2 + 3
    kube = Kube()
    assert '"encryption": "on"' in overlays.read_applied_annotation(kube)
    kube.close()


def test_every_pod_has_what_the_user_s_component_adds(guarded: WatchedRun) -> None:
    kube = Kube()
    pods = [
        pod
        for pod in kube.pods(label_selector("app"))
        if "deletionTimestamp" not in pod["metadata"]
    ]
    kube.close()
    assert [pod["metadata"]["annotations"]["remedy"] for pod in pods] == ["mine"] * 2


def test_rsyslog_delivers_every_line(guarded: WatchedRun) -> None:
    logs = dict(verdict(guarded.folder)["logs"])
    assert logs["written"] == logs["delivered"] > 0


def test_no_file_output_or_process_of_the_run_reveals_the_key(guarded: WatchedRun) -> None:
    assert guarded.files_with_secret() == []
    assert not guarded.has_secret(guarded.output)
    assert guarded.leaked_to_processes is False


def test_no_object_container_or_log_reveals_the_key(guarded: WatchedRun) -> None:
    kube, docker, cluster = Kube(), Docker(), open_main()
    listed = [
        json.dumps(kube.get(f"/api/v1/namespaces/{NAMESPACE}/{kind}"))
        for kind in ("pods", "configmaps", "events")
    ]
    kube.close()
    inspected = [json.dumps(docker.inspect(node.name)) for node in docker.nodes()]
    logs = cluster.nodes.shell(
        cluster.core, f"cat /var/log/pods/{NAMESPACE}_*/*/*.log", timeout_s=60
    )
    assert not any(guarded.has_secret(text.encode()) for text in (*listed, *inspected, logs))


def test_three_vaults_are_up_and_every_login_succeeds(guarded: WatchedRun) -> None:
    lines = [
        json.loads(line)
        for line in (guarded.folder / "history.jsonl").read_text(encoding="utf-8").splitlines()
    ]
    last = {
        line["target"]: line["value"] for line in lines if line.get("series") == "vault_health_code"
    }
    assert sorted(last.values()) == [200, 429, 429]
    logins = [line["value"] for line in lines if line.get("series") == "vault_login_ms"]
    assert len(logins) > 3
    assert None not in logins


def test_vault_with_integrated_storage_does_not_need_consul(guarded: WatchedRun) -> None:
    """All Consul servers are paused; a Vault with Consul storage would not answer a login."""
    cluster, keys = open_main(), VaultKeys.load(paths.VAULT_KEYS)
    assert keys is not None
    assert keys.deployer is not None
    vault = next(
        one
        for one in (
            VaultClient(number, DEFAULT_ENDPOINTS) for number in range(INSTANCE_COUNTS["raft"])
        )
        if one.health().status == ACTIVE_STATUS
    )
    freeze, thaw = ([SERVERS[0], signal, *SERVERS[1:]] for signal in ("-STOP", "-CONT"))
    try:
        assert cluster.nodes.run(cluster.core, freeze).code == 0
        with pytest.raises(Unavailable):
            ConsulClient(DEFAULT_ENDPOINTS.consul_servers, timeout_s=2.0, keep=False).leader()
        vault.revoke(vault.login(keys.deployer))
        assert vault.health().status == ACTIVE_STATUS
    finally:
        assert cluster.nodes.run(cluster.core, thaw).code == 0


def _is_rolled_out(pods: int) -> bool:
    with closing(Kube()) as kube:
        app_pods = kube.pods(label_selector("app"))
    are_ready = [is_pod_ready(pod) for pod in app_pods] == [True] * pods
    return are_ready and open_main().redeployment().count_replaced_pods() == pods


def test_the_gossip_key_can_be_rotated_during_a_run(guarded: WatchedRun) -> None:
    """This test must run last, because the cluster is recreated after it. It rotates the key of three servers and two agents."""
    cluster, clock = open_main(), SystemClock()
    cluster.remove_cpu_limits()
    replacing = cluster.redeployment()
    replacing.begin("here", "new", 1.0, verify=True)
    give_up_s = clock.now_s() + REDEPLOYED_WITHIN_S
    while not _is_rolled_out(pods=2) or _alive() != 2 + 3:
        assert clock.now_s() < give_up_s, (replacing.count_replaced_pods(), _alive())
        clock.sleep(0.5)
    assert replacing.count_replaced_pods() == 2
    new = (KEYS_DIR / "gossip-2.key").read_bytes()
    assert new != key()
    kube = Kube()
    running = [
        pod
        for name in ("app", "consul")
        for pod in kube.pods(label_selector(name))
        if "deletionTimestamp" not in pod["metadata"]
    ]
    kube.close()
    held = [_key_file(cluster, pod) for pod in running]
    assert len(held) == 2 + 3
    assert all(new.decode() in text and key().decode() not in text for text in held)


def _key_file(cluster: Cluster, pod: Object) -> str:
    folder = f"/var/lib/kubelet/pods/{pod['metadata']['uid']}/volumes/kubernetes.io~secret/{overlays.GOSSIP_CONFIG_NAME}"
    return cluster.nodes.read(pod["spec"]["nodeName"], f"{folder}/{overlays.GOSSIP_CONFIG_FILE}")


def _alive() -> int:
    """Return the members that a server considers alive. Old agents whose leave message it could not decrypt count until they fail."""
    try:
        return list(
            ConsulClient(DEFAULT_ENDPOINTS.consul_servers, timeout_s=2.0, keep=False)
            .members()
            .values()
        ).count("alive")
    except LabError:
        return 0


def test_component_brings_the_users_image_into_every_pod(
    tmp_path: Path, up: Callable[[], None], monkeypatch: pytest.MonkeyPatch
) -> None:
    up()
    monkeypatch.chdir(tmp_path)
    build_plain_logger(tmp_path)
    run = watched("baseline", tmp_path / "run", *SHORT, "components=[plain-logger]")
    logs = dict(verdict(run.folder)["logs"])
    assert run.code in {0, 3}, run.output.decode()  # 3: too short to judge every link
    assert (
        logs["lost"] == logs["unaccounted"] == 0 < logs["delivered"]
    )  # the last lines may still wait in their files
