"""Tests the lab on an existing cluster (foreign.py) that it reaches only through a kubeconfig. The tests depend on their sequence."""

import json
import logging
import os
import re
import signal
import socket
import socketserver
import subprocess
import sys
import threading
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from lab.adapters import shell
from lab.adapters.kubeconfig import kubectl, resolve_context
from lab.clusters.existing.manifests import FOLDER
from lab.core import paths
from tests.cluster.command import (
    LAB,
    SMALL,
    build_plain_logger,
    docker,
    lab,
    lists_of,
    lossy_config,
    verdict,
    wait_for,
)
from tests.cluster.foreign import APPS, CONTEXT, CORE, REGISTRY, Foreign
from tests.cluster.machine import machine

pytestmark = [pytest.mark.cluster, pytest.mark.long]

USER = "system:serviceaccount:default:sam"
SHORT_RUN = [
    f"--set={change}"
    for change in (
        "workload.pods=6",
        "steady_s=20",
        "outage_s=10",
        "flood_s=0",
        "recovery_s=20",
        "metastable_after_s=10",
    )
]
HEALED_WITHIN_S = 15


class CountingRelay(socketserver.ThreadingTCPServer):
    """Relays connections to the API server, and counts the bytes that the server sends."""

    daemon_threads = True
    request_queue_size = 128
    sent_bytes = 0

    def __init__(self, server):
        self.upstream = urlsplit(server).hostname, urlsplit(server).port
        super().__init__(("127.0.0.1", 0), None)
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def finish_request(self, request, _):
        with socket.create_connection(self.upstream) as server:
            for end in (request, server):
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            threading.Thread(target=self._copy, args=(request, server, 0), daemon=True).start()
            self._copy(server, request, 1)

    def _copy(self, source, sink, counts):
        try:
            while chunk := source.recv(65536):
                self.sent_bytes += counts * len(chunk)
                sink.sendall(chunk)
            sink.shutdown(socket.SHUT_WR)
        except OSError:
            return


@pytest.fixture(scope="module")
def foreign(before, tmp_path_factory):
    if os.geteuid() != 0:
        pytest.skip("installing the registry needs root")
    lab("down")
    assert lab("images", "ensure", timeout_s=3600).code == 0
    cluster = Foreign(tmp_path_factory.mktemp("foreign"))
    try:
        cluster.create()
        yield cluster
    finally:
        cluster.remove()
        (paths.cache() / "pushed.json").unlink(missing_ok=True)
        lab("down")
    assert machine() == before


@pytest.fixture(scope="module")
def admin(foreign):
    return ["--kubeconfig", str(foreign.kubeconfig), "--context", CONTEXT]


@pytest.fixture(scope="module")
def counting(foreign):
    with CountingRelay(
        foreign.kubectl("config", "view", "--output=jsonpath={.clusters[0].cluster.server}")
    ) as between:
        yield between
        between.shutdown()


@pytest.fixture(scope="module")
def limited_user(foreign, counting):
    """Return the options for a user who gets only the RBAC permissions that the lab requests, and whose tokens expire within seconds."""
    return [
        "--kubeconfig",
        str(foreign.as_user("sam", f"https://127.0.0.1:{counting.server_address[1]}")),
        "--context",
        "sam",
    ]


@pytest.fixture(scope="module")
def seen():
    """Share values between the tests."""
    return {}


def refused(foreign, *arguments):
    objects = foreign.objects()
    answer = lab(*arguments)
    assert answer.code == 2, answer.text
    assert foreign.objects() == objects
    return answer.words


def status(options):
    return lists_of(
        json.loads(
            subprocess.run(
                [*LAB, "status", "--json", *options], capture_output=True, check=True
            ).stdout
        )
    )


def processes(node):
    """Return the state and command line of each process in a node, according to ps."""
    return docker("exec", node, "ps", "-eww", "-o", "state=,args=").splitlines()


def is_healed():
    core = processes(CORE)
    return [line[0] for line in core if "kafka.Kafka" in line] in (["S"], ["R"]) and not any(
        "loadtests/" in line for line in core
    )


def test_images_are_pushed_to_a_registry_that_requires_a_login(foreign, monkeypatch):
    answer = lab("images", "push", REGISTRY)
    assert (answer.code, "docker login" in answer.words) == (2, True), answer.text
    monkeypatch.setenv("DOCKER_CONFIG", str(foreign.login.parent))
    answer = lab("images", "push", REGISTRY)
    assert answer.code == 0, answer.text


def test_a_context_must_be_named_and_exist(foreign, admin):
    assert "never takes the current one" in refused(foreign, "up", *admin[:2], "--yes")
    assert CONTEXT in refused(foreign, "run", "cascade", *admin[:3], "production", "--yes")


def test_nodes_must_be_reserved_and_a_small_part_of_their_zone(foreign, admin):
    assert "label --overwrite node NODE lab.role=core" in refused(foreign, "up", *admin, "--yes")
    foreign.reserve_nodes()
    assert "the lab has 4 of 5 nodes" in refused(foreign, "up", *admin, "--yes")
    foreign.add_fake_nodes(range(3))


def test_missing_rbac_permissions_are_listed(foreign, limited_user):
    text = refused(foreign, "up", *limited_user, "--yes")
    assert f"{USER} may not list, watch nodes" in text
    assert "pods/exec in lab" in text


def test_full_nodes_are_refused(foreign, admin):
    pod = {
        "nodeSelector": {"lab.role": "app"},
        "tolerations": [{"operator": "Exists"}],
        "terminationGracePeriodSeconds": 0,
    }
    cores = foreign.kubectl("get", "node", APPS[0], "--output=jsonpath={.status.allocatable.cpu}")
    pod["containers"] = [
        {
            "name": "large",
            "image": "none",
            "imagePullPolicy": "Never",
            "resources": {"requests": {"cpu": cores}},
        }
    ]
    spec = {
        "selector": {"matchLabels": {"a": "b"}},
        "template": {"metadata": {"labels": {"a": "b"}}, "spec": pod},
    }
    foreign.kubectl(
        "create",
        "-f",
        "-",
        stdin={
            "apiVersion": "apps/v1",
            "kind": "DaemonSet",
            "metadata": {"name": "large"},
            "spec": spec,
        },
    )
    wait_for(lambda: foreign.kubectl("get", "pods").count("ErrImageNeverPull") == len(APPS), 60)
    assert "of 0 free cores" in refused(foreign, "up", *admin, "--yes")
    foreign.kubectl("delete", "daemonset", "large", "--cascade=foreground")


def test_a_policy_against_host_processes_is_named(foreign, admin):
    about = {"apiVersion": "admissionregistration.k8s.io/v1", "metadata": {"name": "no-host"}}
    pods = {
        "apiGroups": [""],
        "apiVersions": ["v1"],
        "operations": ["CREATE"],
        "resources": ["pods"],
    }
    rule = {
        "expression": "!has(object.spec.hostPID) || !object.spec.hostPID",
        "message": "no host processes here",
    }
    policy = {
        "kind": "ValidatingAdmissionPolicy",
        "spec": {"matchConstraints": {"resourceRules": [pods]}, "validations": [rule]},
    }
    binding = {
        "kind": "ValidatingAdmissionPolicyBinding",
        "spec": {"policyName": "no-host", "validationActions": ["Deny"]},
    }
    both = {"apiVersion": "v1", "kind": "List", "items": [about | policy, about | binding]}
    foreign.kubectl("create", "-f", "-", stdin=both)
    assert "no host processes here" in refused(foreign, "up", *admin, "--yes")
    foreign.kubectl("delete", "-f", "-", stdin=both)


def test_nothing_happens_without_consent(foreign, admin):
    assert re.search(
        r"(?s)pause-broker for 60 s.*not confirmed", refused(foreign, "run", "cascade", *admin)
    )


def test_a_run_with_the_users_logger_installs_runs_and_uninstalls(
    foreign, admin, tmp_path, monkeypatch
):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("DOCKER_CONFIG", str(foreign.login.parent))
    build_plain_logger(tmp_path)
    objects = foreign.objects()
    login = ["--pull-secret", str(foreign.login), "--yes"]
    answer = lab(
        "run",
        "cascade",
        *admin,
        *login,
        *SHORT_RUN,
        "--set=faults.0.heal_at_s=10",
        "--set=components=[plain-logger]",
        "--out=run",
    )
    assert answer.code == 0, answer.text
    assert re.search(
        r"(?s)Pushing \S+/plain-logger:1.*kubelet and runtime keep.*The margin: ", answer.words
    )
    found = verdict(tmp_path / "run")
    assert [link["status"] for link in found["links"][:1]] == ["fired"]
    assert found["logs"]["delivered"] > found["logs"]["lost"] == 0
    assert foreign.objects() == objects
    assert all(
        shell.run_unchecked(
            ["docker", "exec", node, "ls", "/var/lib/cascade-lab"], timeout_s=60
        ).code
        for node in (CORE, *APPS)
    )


def test_a_users_shipper_config_runs_next_to_a_stock_daemonset(
    foreign, admin, tmp_path, monkeypatch
):
    monkeypatch.setenv("DOCKER_CONFIG", str(foreign.login.parent))
    settings = (
        *(
            "steady_s=15",
            "outage_s=20",
            "recovery_s=20",
            "metastable_after_s=10",
            "workload.pods=3",
            "expected.links=[0]",
        ),
        *("workload.shipper=syslog-ng", f"workload.shipper_config={lossy_config(tmp_path)}"),
        "workload.compared_shippers=[syslog-ng-lossless-daemonset]",
    )
    objects = foreign.objects()
    options = [
        "--pull-secret",
        str(foreign.login),
        "--yes",
        f"--out={tmp_path / 'run'}",
        *(f"--set={setting}" for setting in settings),
    ]
    # The stand-in's network plugin ignores NetworkPolicies, so the lab's own test of the policy must find that out.
    assert re.search(
        r"(?s)real brokers, because this cluster does not enforce",
        refused(foreign, "run", "log-loss", *admin, *options),
    )
    answer = lab("run", "log-loss", *admin, *options, "--allow-egress")
    assert (answer.code, "can reach real brokers" in answer.words) == (0, True), answer.text
    own, stock = verdict(tmp_path / "run")["shippers"]
    assert own["lost"] > stock["lost"] == 0
    assert own["memory_bytes_max"] > 0
    assert stock["delivered"] == stock["written"] == own["written"]
    assert foreign.objects() == objects


def test_up_needs_only_the_documented_permissions(foreign, limited_user, seen):
    foreign.kubectl("apply", "-f", str(FOLDER / "rights.yaml"))
    foreign.kubectl(
        "create",
        "clusterrolebinding",
        "cascade-lab",
        "--clusterrole",
        "cascade-lab",
        "--user",
        USER,
    )
    foreign.kubectl(
        "create",
        "rolebinding",
        "cascade-lab",
        "--namespace",
        "lab",
        "--role",
        "cascade-lab",
        "--user",
        USER,
    )
    foreign.limit_cpu()
    seen["objects"] = foreign.objects()
    answer = lab("up", *limited_user, "--pull-secret", str(foreign.login), "--yes")
    assert answer.code == 0, answer.text
    kept = float(re.search(r"([\d.]+) of 0.3 cores on ", answer.words)[1])
    assert kept == pytest.approx(
        0.3 * (1 - (624 / 724) ** 2), rel=0.02
    )  # The kubelet is a sibling of the pods; the runtime is one level up.
    assert status(limited_user) == {"clusters": ["sam"], "open_faults": [], "leftovers": []}


PEAK = "import resource as r, subprocess as s, sys; c = s.call(sys.argv[1:]); print(r.getrusage(r.RUSAGE_CHILDREN).ru_maxrss); sys.exit(c)"
METRICS = {
    "requests": r'dispatched_requests_total\{flow_schema="service-accounts".*\} (\S+)',
    "listed_bytes": r'apiserver_response_sizes_sum\{[^}]*resource="(?:nodes|leases)"[^}]*verb="LIST".*\} (\S+)',
}


def assert_login_was_renewed_twice(foreign, limited_user, output, run_folder):
    """kubectl asks the plugin again only after a 401, so three tokens in one kubectl process mean that two expired while in use."""
    issued = foreign.take_issued_tokens()
    tokens = max(issued, key=len)
    assert len(tokens) >= 3
    for expired in tokens[:2]:
        result = shell.run_unchecked(
            [kubectl(), *limited_user, f"--token={expired}", "get", "--raw=/api"], timeout_s=60
        )
        assert "You must be logged in" in result.err
    written = output.encode() + b"".join(
        file.read_bytes() for file in run_folder.rglob("*") if file.is_file()
    )
    assert not any(
        token.encode() in written for tokens_of_process in issued for token in tokens_of_process
    )


def measured_baseline(foreign, limited_user, counting, out):
    """Run `baseline`, and return its peak memory, its API requests, and the bytes received in all and in node lists."""

    def counts():
        metrics = foreign.kubectl("get", "--raw=/metrics")
        return {"bytes": counting.sent_bytes} | {
            name: sum(map(float, re.findall(line, metrics))) for name, line in METRICS.items()
        }

    before = counts()
    answer = lab(
        "run",
        "baseline",
        *limited_user,
        "--yes",
        *SHORT_RUN,
        f"--out={out}",
        caller=[sys.executable, "-c", PEAK],
    )
    assert answer.code in {0, 1, 3}, (
        answer.text
    )  # A thousand nodes on two cores can delay Consul or the probes.
    assert {verdict(out)["links"][link]["status"] for link in (0, 3, 4)} == {"quiet"}
    costs = {"memory_kib": int(answer.text.split()[-1])} | {
        name: count - before[name] for name, count in counts().items()
    }
    logging.getLogger(__name__).info("%s", costs)
    return costs


def test_baseline_holds_while_its_login_token_expires_twice(foreign, limited_user, tmp_path):
    foreign.take_issued_tokens()
    answer = lab("run", "baseline", *limited_user, "--yes", *SHORT_RUN, f"--out={tmp_path / 'run'}")
    assert answer.code == 0, answer.text
    assert_login_was_renewed_twice(foreign, limited_user, answer.text, tmp_path / "run")


def killed_in_the_outage(limited_user, folder, *, with_agent):
    outage = ["--set=outage_s=200", "--set=faults.0.heal_at_s=200"]
    with subprocess.Popen(
        [*LAB, "run", "cascade", *limited_user, "--yes", *SMALL, *outage, f"--out={folder}"]
    ) as run:
        history = folder / "history.jsonl"
        wait_for(
            lambda: (
                run.poll() is not None
                or (history.exists() and '"witnessed"' in history.read_text())
            ),
            400,
        )
        assert run.poll() is None
        assert not is_healed()
        if with_agent:
            run.send_signal(
                signal.SIGSTOP
            )  # Otherwise the runner starts a new watchdog within half a second.
            watchdog = subprocess.run(
                ["pgrep", "-P", str(run.pid), "-f", "lab.runner.watchdog"],
                capture_output=True,
                check=True,
            )
            os.kill(int(watchdog.stdout), signal.SIGKILL)
            docker("exec", CORE, "pkill", "-KILL", "-f", "agent[.]daemon")
        run.kill()


def test_a_pod_is_killed_and_replaced_with_the_documented_permissions(
    foreign, limited_user, tmp_path
):
    kill = ["--set=faults=[{fault: kill-pod}]", "--pull-secret", str(foreign.login)]
    answer = lab(
        "run", "baseline", *limited_user, "--yes", *SHORT_RUN, *kill, f"--out={tmp_path / 'run'}"
    )
    assert answer.code == 0, answer.text
    assert "1 pod was killed, and its replacement was Ready after" in answer.words


def test_a_killed_runner_is_healed_and_leaves_no_load(limited_user, tmp_path):
    killed_in_the_outage(limited_user, tmp_path, with_agent=False)
    wait_for(is_healed, HEALED_WITHIN_S)
    wait_for(lambda: not status(limited_user)["open_faults"], HEALED_WITHIN_S)


def test_lab_heal_works_after_runner_watchdog_and_agent_were_killed(limited_user, tmp_path):
    killed_in_the_outage(limited_user, tmp_path, with_agent=True)
    assert status(limited_user)["open_faults"] == ["pause-broker"]
    answer = lab("heal", *limited_user)
    assert (answer.code, "healed: pause-broker" in answer.words) == (0, True), answer.text
    assert is_healed()


def test_a_thousand_other_nodes_cost_the_lab_and_the_api_server_nothing(
    foreign, limited_user, counting, tmp_path
):
    few = measured_baseline(foreign, limited_user, counting, tmp_path / "few")
    foreign.add_fake_nodes(range(3, 1003))
    many = measured_baseline(foreign, limited_user, counting, tmp_path / "many")
    assert many["memory_kib"] < 1.1 * few["memory_kib"]
    assert (
        0 < many["listed_bytes"] < few["listed_bytes"] + 1e6
    )  # A single list of all nodes would exceed this.
    for name in ("bytes", "requests"):  # The lab polls its pods more often if they start later.
        assert 0 < many[name] < 2 * few[name]


def test_down_leaves_the_objects_that_were_there(foreign, limited_user, seen):
    answer = lab("down", *limited_user)
    assert answer.code == 0, answer.text
    assert status(limited_user) == {"clusters": [], "open_faults": [], "leftovers": []}
    assert foreign.objects() == seen["objects"]
    assert not resolve_context("sam", Path(limited_user[1])).state.exists()
