"""The lab on a cluster that it did not make (foreign.py), reached by its kubeconfig alone. The tests run in the order they stand in."""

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
from lab.adapters.kubeconfig import resolve
from lab.clusters.existing.manifests import FOLDER
from lab.core import paths
from tests.cluster.command import LAB, SMALL, build_the_tutorials_logger, docker, lab, verdict, wait_for
from tests.cluster.foreign import APPS, CONTEXT, CORE, REGISTRY, Foreign
from tests.cluster.machine import machine

pytestmark = pytest.mark.cluster

USER = "system:serviceaccount:default:sam"
CALM = [
    f"--set={change}" for change in ("workload.pods=6", "steady_s=20", "outage_s=10", "flood_s=0", "recovery_s=20", "metastable_after_s=10")
]
HEALED_WITHIN_S = 15


class Counting(socketserver.ThreadingTCPServer):
    """Stands between a user and the API server, and counts the bytes that the server sends."""

    daemon_threads = True
    request_queue_size = 128
    sent_bytes = 0

    def __init__(self, server):
        self.there = urlsplit(server).hostname, urlsplit(server).port
        super().__init__(("127.0.0.1", 0), None)
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def finish_request(self, request, _):
        with socket.create_connection(self.there) as server:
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
        pytest.skip("the registry's package takes root")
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
    with Counting(foreign.kubectl("config", "view", "--output=jsonpath={.clusters[0].cluster.server}")) as between:
        yield between
        between.shutdown()


@pytest.fixture(scope="module")
def sam(foreign, counting):
    """Somebody who gets only the rights that the lab asks for."""
    return ["--kubeconfig", str(foreign.as_user("sam", f"https://127.0.0.1:{counting.server_address[1]}")), "--context", "sam"]


@pytest.fixture(scope="module")
def seen():
    """What earlier tests have seen."""
    return {}


def refused(foreign, *arguments):
    objects = foreign.objects()
    answer = lab(*arguments)
    assert answer.code == 2, answer.text
    assert foreign.objects() == objects
    return answer.text


def status(options):
    return json.loads(subprocess.run([*LAB, "status", "--json", *options], capture_output=True, check=True).stdout)


def processes(node):
    """State and command line of each process in a node, as its own tools tell them."""
    return docker("exec", node, "ps", "-eww", "-o", "state=,args=").splitlines()


def is_healed():
    core = processes(CORE)
    return [line[0] for line in core if "kafka.Kafka" in line] in (["S"], ["R"]) and not any("loadtests/" in line for line in core)


def test_the_images_go_to_a_registry_that_wants_a_login(foreign, monkeypatch):
    answer = lab("images", "push", REGISTRY)
    assert (answer.code, "docker login" in answer.text) == (2, True), answer.text
    monkeypatch.setenv("DOCKER_CONFIG", str(foreign.login.parent))
    answer = lab("images", "push", REGISTRY)
    assert answer.code == 0, answer.text


def test_a_context_must_be_named_and_exist(foreign, admin):
    assert "never takes the current one" in refused(foreign, "up", *admin[:2], "--yes")
    assert CONTEXT in refused(foreign, "run", "cascade", *admin[:3], "production", "--yes")


def test_nodes_must_be_set_aside_and_a_small_part_of_their_zone(foreign, admin):
    assert "label --overwrite node NODE lab.role=core" in refused(foreign, "up", *admin, "--yes")
    foreign.set_aside()
    assert "the lab has 4 of 5 nodes" in refused(foreign, "up", *admin, "--yes")
    foreign.add_fake_nodes(range(3))


def test_a_user_without_rights_hears_which(foreign, sam):
    text = refused(foreign, "up", *sam, "--yes")
    assert f"{USER} may not list, watch nodes" in text
    assert "pods/exec in lab" in text


def test_full_nodes_are_refused(foreign, admin):
    pod = {"nodeSelector": {"lab.role": "app"}, "tolerations": [{"operator": "Exists"}], "terminationGracePeriodSeconds": 0}
    cores = foreign.kubectl("get", "node", APPS[0], "--output=jsonpath={.status.allocatable.cpu}")
    pod["containers"] = [{"name": "large", "image": "none", "imagePullPolicy": "Never", "resources": {"requests": {"cpu": cores}}}]
    spec = {"selector": {"matchLabels": {"a": "b"}}, "template": {"metadata": {"labels": {"a": "b"}}, "spec": pod}}
    foreign.kubectl("create", "-f", "-", stdin={"apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": {"name": "large"}, "spec": spec})
    wait_for(lambda: foreign.kubectl("get", "pods").count("ErrImageNeverPull") == len(APPS), 60)
    assert "of 0 free cores" in refused(foreign, "up", *admin, "--yes")
    foreign.kubectl("delete", "daemonset", "large", "--cascade=foreground")


def test_a_policy_against_host_processes_is_named(foreign, admin):
    about = {"apiVersion": "admissionregistration.k8s.io/v1", "metadata": {"name": "no-host"}}
    pods = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}
    rule = {"expression": "!has(object.spec.hostPID) || !object.spec.hostPID", "message": "no host processes here"}
    policy = {"kind": "ValidatingAdmissionPolicy", "spec": {"matchConstraints": {"resourceRules": [pods]}, "validations": [rule]}}
    binding = {"kind": "ValidatingAdmissionPolicyBinding", "spec": {"policyName": "no-host", "validationActions": ["Deny"]}}
    both = {"apiVersion": "v1", "kind": "List", "items": [about | policy, about | binding]}
    foreign.kubectl("create", "-f", "-", stdin=both)
    assert "no host processes here" in refused(foreign, "up", *admin, "--yes")
    foreign.kubectl("delete", "-f", "-", stdin=both)


def test_nothing_happens_without_consent(foreign, admin):
    assert re.search(r"(?s)pause-broker for 75 s.*not confirmed", refused(foreign, "run", "cascade", *admin))


@pytest.mark.long
def test_a_run_with_the_tutorials_logger_comes_and_leaves_nothing(foreign, admin, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("DOCKER_CONFIG", str(foreign.login.parent))
    build_the_tutorials_logger(tmp_path)
    objects = foreign.objects()
    login = ["--pull-secret", str(foreign.login), "--yes"]
    answer = lab("run", "cascade", *admin, *login, *CALM, "--set=faults.0.heal_at_s=10", "--set=components=[plain-logger]", "--out=run")
    assert answer.code == 0, answer.text
    assert re.search(r"(?s)Pushing \S+/plain-logger:1.*kubelet and runtime keep.*The margin: ", answer.text)
    found = verdict(tmp_path / "run")
    assert [link["status"] for link in found["links"][:1]] == ["fired"]
    assert found["logs"]["delivered"] > found["logs"]["lost"] == 0
    assert foreign.objects() == objects
    assert all(shell.attempt(["docker", "exec", node, "ls", "/var/lib/cascade-lab"], timeout_s=60).code for node in (CORE, *APPS))


def test_up_needs_no_more_rights_than_the_lab_asks_for(foreign, sam, seen):
    foreign.kubectl("apply", "-f", str(FOLDER / "rights.yaml"))
    foreign.kubectl("create", "clusterrolebinding", "cascade-lab", "--clusterrole", "cascade-lab", "--user", USER)
    foreign.kubectl("create", "rolebinding", "cascade-lab", "--namespace", "lab", "--role", "cascade-lab", "--user", USER)
    foreign.sell()
    seen["objects"] = foreign.objects()
    answer = lab("up", *sam, "--pull-secret", str(foreign.login), "--yes")
    assert answer.code == 0, answer.text
    kept = float(re.search(r"([\d.]+) of 0.3 cores on ", answer.text)[1])
    assert kept == pytest.approx(0.3 * (1 - (624 / 724) ** 2), rel=0.02)  # the kubelet is next to the pods, the runtime next to both
    assert status(sam) == {"clusters": ["sam"], "open_faults": [], "leftovers": []}


PEAK = "import resource as r, subprocess as s, sys; c = s.call(sys.argv[1:]); print(r.getrusage(r.RUSAGE_CHILDREN).ru_maxrss); sys.exit(c)"
METRICS = {
    "requests": r'dispatched_requests_total\{flow_schema="service-accounts".*\} (\S+)',
    "listed_bytes": r'apiserver_response_sizes_sum\{[^}]*resource="(?:nodes|leases)"[^}]*verb="LIST".*\} (\S+)',
}


def measured_baseline(foreign, sam, counting, out):
    """The largest memory of `lab run`, its requests, and the bytes that the API server sends: all, and those of lists of nodes."""

    def counts():
        metrics = foreign.kubectl("get", "--raw=/metrics")
        return {"bytes": counting.sent_bytes} | {name: sum(map(float, re.findall(line, metrics))) for name, line in METRICS.items()}

    before = counts()
    answer = lab("run", "baseline", *sam, "--yes", *CALM, f"--out={out}", caller=[sys.executable, "-c", PEAK])
    assert answer.code in {0, 1, 3}, answer.text  # a thousand nodes on two cores can make Consul or the probes late
    assert {verdict(out)["links"][link]["status"] for link in (0, 3, 4)} == {"quiet"}
    costs = {"memory_kib": int(answer.text.split()[-1])} | {name: count - before[name] for name, count in counts().items()}
    logging.getLogger(__name__).info("%s", costs)
    return costs


def killed_in_the_outage(sam, folder, *, with_agent):
    outage = ["--set=outage_s=200", "--set=faults.0.heal_at_s=200"]
    with subprocess.Popen([*LAB, "run", "cascade", *sam, "--yes", *SMALL, *outage, f"--out={folder}"]) as run:
        history = folder / "history.jsonl"
        wait_for(lambda: run.poll() is not None or (history.exists() and '"witnessed"' in history.read_text()), 400)
        assert run.poll() is None
        assert not is_healed()
        if with_agent:
            run.send_signal(signal.SIGSTOP)  # or it starts a new watchdog within half a second
            watchdog = subprocess.run(["pgrep", "-P", str(run.pid), "-f", "lab.runner.watchdog"], capture_output=True, check=True)
            os.kill(int(watchdog.stdout), signal.SIGKILL)
            docker("exec", CORE, "pkill", "-KILL", "-f", "agent[.]daemon")
        run.kill()


def test_a_killed_runner_is_healed_and_leaves_no_load(sam, tmp_path):
    killed_in_the_outage(sam, tmp_path, with_agent=False)
    wait_for(is_healed, HEALED_WITHIN_S)
    wait_for(lambda: not status(sam)["open_faults"], HEALED_WITHIN_S)


def test_after_runner_watchdog_and_agent_were_killed_heal_heals(sam, tmp_path):
    killed_in_the_outage(sam, tmp_path, with_agent=True)
    assert status(sam)["open_faults"] == ["pause-broker"]
    answer = lab("heal", *sam)
    assert (answer.code, "healed: pause-broker" in answer.text) == (0, True), answer.text
    assert is_healed()


@pytest.mark.long
def test_a_thousand_other_nodes_cost_the_lab_and_the_api_server_nothing(foreign, sam, counting, tmp_path):
    few = measured_baseline(foreign, sam, counting, tmp_path / "few")
    foreign.add_fake_nodes(range(3, 1003))
    many = measured_baseline(foreign, sam, counting, tmp_path / "many")
    assert many["memory_kib"] < 1.1 * few["memory_kib"]
    assert 0 < many["listed_bytes"] < few["listed_bytes"] + 1e6  # one list of all nodes is larger
    for name in ("bytes", "requests"):  # the lab asks for its pods more often if they start later
        assert 0 < many[name] < 2 * few[name]


def test_down_leaves_the_objects_that_were_there(foreign, sam, seen):
    answer = lab("down", *sam)
    assert answer.code == 0, answer.text
    assert status(sam) == {"clusters": [], "open_faults": [], "leftovers": []}
    assert foreign.objects() == seen["objects"]
    assert not resolve("sam", Path(sam[1])).state.exists()
