"""A cluster that cannot be created says why, and its nodes' logs are kept."""

import threading
from pathlib import Path
from types import SimpleNamespace

import pytest

from lab.clusters.kind import cluster as kind
from lab.clusters.kind import failed_start
from lab.core.errors import LabError, Unavailable
from tests.support.fake_engine import FakeAgent, FakeDocker, clusters
from tests.support.fakes import FakeProgress

NO_KMSG = '"command failed" err="failed to run Kubelet: failed to create kubelet: open /dev/kmsg: no such file or directory"'
NO_RUNTIME = '"command failed" err="failed to run Kubelet: validate service connection: validate CRI v1 runtime API for endpoint"'
KUBEADM_FAILED = (
    'ERROR: failed to create cluster: failed to init node with kubeadm: command "docker exec" failed with error: exit status 1\n\n'
    "Command Output: I0101 10:00:00.000001     190 initconfiguration.go:261] loading configuration\n"
    + "[certs] Generating a certificate\n" * 40
    + "error: error execution phase wait-control-plane: the kubelet is not healthy\n"
    + "I0101 10:04:00.000001     190 round_trippers.go:632] Response\n" * 40
    + "k8s.io/kubernetes/cmd/kubeadm/app/cmd/phases/workflow.(*Runner).Run\n\tk8s.io/workflow/runner.go:234\n"
    * 40
    + "runtime.goexit\n\truntime/asm_amd64.s:1700\n"
)


def journal(*errors):
    return "".join(
        "Started kubelet.service - kubelet: The Kubernetes Node Agent.\n"
        'E0101 10:00:00.000001     201 log.go:32] "RuntimeConfig from runtime service failed"\n'
        f"E0101 10:00:00.000002     201 run.go:72] {error}\n"
        "kubelet.service: Main process exited, code=exited, status=1/FAILURE\n"
        "kubelet.service: Failed with result 'exit-code'.\n"
        for error in errors
    )


class Machine(FakeDocker):
    """In this fake, kind creates one node and then does what `create` says. Its kubelet has the given journal."""

    def __init__(self):
        super().__init__()
        self.journal, self.output, self.killed, self.polled = (
            "",
            "",
            threading.Event(),
            threading.Semaphore(0),
        )
        self.create = self.fail
        self.cluster = clusters(self, FakeAgent(run=self.read_journal))[0]

    def read_journal(self, **_):
        self.polled.release()
        return [0, self.journal]

    def run(self, argv, log=None, **_):
        if argv[:2] == ["docker", "rm"]:
            self.clusters = {}
        elif argv[1] == "export":
            for node in self.nodes():
                (Path(argv[-1]) / node.name).mkdir(parents=True)
                (Path(argv[-1]) / node.name / "serial.log").write_text(
                    "INFO: starting\nFailed to mount cgroup\n"
                )
        else:
            assert "--retain" in argv, "kind would remove the nodes with their logs"
            self.clusters = {"cascade-lab": ["cascade-lab-control-plane"]}
            log.parent.mkdir(parents=True, exist_ok=True)
            log.write_text(self.output)
            self.create()

    def fail(self):
        raise LabError("run kind", "exit 1")

    def wait_until_killed(self):
        assert self.killed.wait(10)
        self.fail()

    def succeed_after_two_polls(self):
        assert all(self.polled.acquire(timeout=1) for _ in range(2))

    def error(self):
        with pytest.raises(LabError) as failed:
            self.cluster.create(FakeProgress())
        assert not self.clusters
        return failed.value


@pytest.fixture
def machine(monkeypatch, tmp_path):
    machine = Machine()
    monkeypatch.setenv("CASCADE_LAB_CACHE", str(tmp_path))
    monkeypatch.setattr(failed_start, "KUBELET_POLL_S", 0.001)
    monkeypatch.setattr(kind, "require_kind_binary", lambda: "kind")
    monkeypatch.setattr(kind, "shell", SimpleNamespace(run=machine.run))
    monkeypatch.setattr(kind.KindCluster, "kind_create_pids", lambda _: [7])
    monkeypatch.setattr(
        kind, "local_processes", SimpleNamespace(kill_process_tree=lambda _: machine.killed.set())
    )
    return machine


def test_a_kubelet_that_keeps_exiting_ends_kind_and_gives_its_last_error(machine):
    machine.journal, machine.create = journal(NO_RUNTIME, *[NO_KMSG] * 6), machine.wait_until_killed
    error = machine.error()
    assert error.cause == f"the kubelet of cascade-lab-control-plane keeps exiting: {NO_KMSG}"
    assert (Path(error.next_step.split()[-1]) / "cascade-lab-control-plane" / "serial.log").exists()


@pytest.mark.parametrize("errors", [[], [NO_KMSG] * 2, [*[NO_RUNTIME] * 30, NO_KMSG]])
def test_a_few_exits_and_waiting_for_the_runtime_are_no_failure(machine, errors):
    machine.journal, machine.create = journal(*errors), machine.succeed_after_two_polls
    machine.cluster.create(FakeProgress())
    assert not machine.killed.is_set()


def test_an_exit_without_a_logged_error_gives_the_last_line():
    text = "mkdir: cannot create directory\nkubelet.service: Control process exited, code=exited, status=1/FAILURE\n"
    assert failed_start.kubelet_exit_errors(text) == ["mkdir: cannot create directory"]


def test_kubeadm_s_error_is_shown_without_its_stack_trace(machine):
    machine.output = KUBEADM_FAILED
    cause = machine.error().cause
    assert cause.startswith("failed to create cluster: failed to init node")
    assert cause.endswith("the kubelet is not healthy")


def test_docker_s_error_is_shown_whole_without_the_options_of_its_command():
    options, answer = (
        "--volume /var " * 50,
        "docker: Error response from daemon: " + "runc create failed: " * 200 + "no such file",
    )
    output = f'ERROR: command "docker run --name n1 {options}" failed with error: exit status 125\n\nCommand Output: 4f4f\n{answer}\n'
    lines = failed_start.kind_error(output).splitlines()
    assert (lines[0], lines[-1]) == (
        'command "docker run --name n1 ..." failed with error: exit status 125',
        answer,
    )


def test_a_node_that_stopped_gives_its_last_output(machine):
    machine.output = "ERROR: failed to create cluster: could not find a log line that matches\n"
    machine.states["cascade-lab-control-plane"] = "exited"
    assert machine.error().cause.endswith("Failed to mount cgroup")


def test_the_logs_are_kept_after_a_time_out_but_not_after_an_interrupt(machine, tmp_path):
    def time_out():
        raise Unavailable("run kind", "timed out after 300 s")

    machine.error()
    assert not list(tmp_path.rglob("serial.log"))
    machine.create = time_out
    assert machine.error().cause == "timed out after 300 s"
    assert list(tmp_path.rglob("serial.log"))
