"""Tests that a run keeps the logs that can be read, without secrets."""

from pathlib import Path
from types import SimpleNamespace

import pytest

from lab.adapters.kube import NAME_LABEL
from lab.adapters.secrets import VaultKeys
from lab.backends.service_logs import find_failures, redact, save_service_logs
from lab.core import paths
from lab.core.errors import Unavailable
from lab.core.nodes import Nodes
from tests.support.fakes import FakeClock

CONSUL = {
    "metadata": {"name": "consul-0", "uid": "1", "labels": {NAME_LABEL: "consul"}},
    "spec": {"nodeName": "worker", "containers": [{"name": "consul"}]},
}


def time_out(*_, **__):
    raise Unavailable("ask", "timed out")


def save(folder, list_pods=lambda *_, **__: {"items": [CONSUL]}, *, on_kind=True):
    def agent(command, node, **_):
        texts = {
            "container_log": "unsealing with opensesame\n",
            "kubelet_log": "systemd[1]: Started kubelet.service - kubelet.\n",
        }
        return time_out() if node == "worker2" else [texts[command], 0]

    VaultKeys(unseal_key="opensesame", root_token="root").save(folder / paths.VAULT_KEYS.name)
    ids = {"worker": "worker", "worker2": "worker2"}
    cluster = SimpleNamespace(
        clock=FakeClock(), nodes=Nodes(agent, lambda: ids), roles=ids, state=folder
    )
    files = save_service_logs(
        cluster, SimpleNamespace(get=list_pods, text=time_out), folder, 60, on_kind=on_kind
    )
    return {file["name"]: file for file in files}


def test_a_source_that_fails_costs_only_its_own_file(tmp_path):
    files = save(tmp_path)
    assert [name for name, file in files.items() if "problem" in file] == [
        "consul-0-goroutines",
        "kubelet-worker2",
    ]
    assert (tmp_path / "logs/consul-0.log").read_text() == "unsealing with ***\n"
    assert files["kubelet-worker"]["restarts"] == 1


def test_the_kubelets_logs_need_no_api_server(tmp_path):
    assert save(tmp_path, time_out)["services"]["problem"] == "timed out"
    assert (tmp_path / "logs/kubelet-worker.log").exists()


def test_the_kubelets_of_an_existing_cluster_are_not_read(tmp_path):
    assert list(save(tmp_path, on_kind=False)) == ["consul-0"]


@pytest.mark.parametrize(
    "line",
    [
        'required password="{}";',
        "GET /v1/kv/a?token={}&stale",
        '{{"secret_id": "{}"}}',
        "Bearer {}",
        "Root Token: {}",
        "lease s.{}",
    ],
)
def test_credentials_are_redacted(line):
    assert "x1" not in redact(line.format("x1" * 12), [])


@pytest.mark.parametrize(
    "line",
    [
        "failed to fetch token: context deadline exceeded",
        "consul.(*Server).monitorLeadership+0x1c4",
    ],
)
def test_errors_stay_readable(line):
    assert redact(line, []) == line


@pytest.mark.parametrize(
    ("server", "failures"), [("deadlocked", {"raft_is_blocked": True}), ("healthy", {})]
)
def test_the_deadlock_is_found_in_the_stacks_of_a_real_server(server, failures):
    assert (
        find_failures(
            (Path(__file__).parents[2] / f"data/recorded/consul-stacks/{server}.txt").read_text()
        )
        == failures
    )
