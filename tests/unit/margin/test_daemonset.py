"""Runs the DaemonSets' script on folders that stand for a node's cgroups and processes."""

import os
import subprocess
from contextlib import contextmanager
from dataclasses import replace

import pytest
import yaml

from lab.adapters.kubeconfig import kubectl
from lab.core.paths import project
from lab.margin.reports import Report
from lab.margin.result import NoMargin
from tests.support.node_layouts import LAYOUTS, Layout, true_node

MANIFESTS = project() / "manifests" / "margin"
FIX = yaml.safe_load((MANIFESTS / "kubelet-weight.yaml").read_text())
(CONTAINER,) = FIX["spec"]["template"]["spec"]["containers"]
UPTIME_S = 1000

PRELUDE = """
echo $$ >"$OWN_CGROUP/cgroup.procs"
mkdir "$PROC/$$"
printf 'Cpus_allowed_list:\\t0-63\\n' >"$PROC/$$/status"
sleep() { echo asleep; read -r _; }
"""
"""This puts the script into a pod, and lets the test decide when its next round begins."""


class Host:
    """Writes the files of a `TrueNode`."""

    def __init__(self, folder, node):
        self.folder = folder
        self.is_v2 = node.version == 2
        self.root = folder / "cgroup" / ("" if self.is_v2 else "cpu")
        self.file = "cpu.weight" if self.is_v2 else "cpu.shares"
        self.own_cgroup = self.root / node.layout.pods[1:] / "kubepods-besteffort.slice" / "pod"
        self.last_pid = 5_000_000  # Linux gives no process such a number.

        for path in (self.own_cgroup, folder / "saved", folder / "proc"):
            path.mkdir(parents=True)
        self.write("../proc/uptime", f"{UPTIME_S} 1")
        self.write(
            "cpuset.cpus.effective" if self.is_v2 else "cpuset/cpuset.effective_cpus", "0-63"
        )
        if self.is_v2:
            self.write("cgroup.controllers", "cpu")

        for path in node.cgroups():
            used_us = round(node.use(path) * UPTIME_S * 1e6)
            self.set_weight(path, node.weight(path))
            if self.is_v2:
                self.write(f"{path[1:]}/cpu.stat", f"usage_usec {used_us}\nuser_usec 1")
            else:
                self.write(f"cpu{path}/cpuacct.usage", 1000 * used_us)

        kubelet, runtime = node.layout.programs
        self.start(kubelet, node.layout.kubelet)
        self.start(runtime, node.layout.runtime)
        self.start("sshd", "/system.slice/ssh.service")

    def write(self, path, value):
        file = self.folder / "cgroup" / path
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(f"{value}\n")

    def set_weight(self, cgroup, weight):
        self.write(self.root / cgroup[1:] / self.file, weight)

    def start(self, program, cgroup, inner_pid=""):
        self.last_pid += 1
        status = f"NSpid:\t{self.last_pid}\t{inner_pid}\nCpus_allowed_list:\t0-63"
        self.write(f"../proc/{self.last_pid}/comm", program)
        self.write(f"../proc/{self.last_pid}/status", status)
        (self.root / cgroup[1:]).mkdir(parents=True, exist_ok=True)
        with (self.root / cgroup[1:] / "cgroup.procs").open("a") as procs:
            print(self.last_pid, file=procs)

    def weights(self):
        files = self.root.rglob(self.file)
        return {f"/{file.parent.relative_to(self.root)}": int(file.read_text()) for file in files}

    @contextmanager
    def pod(self, mode="raise"):
        """Run the script's first round, and delete the pod after the block."""
        *shell, script = CONTAINER["command"]
        folders = {
            "CGROUPS": self.folder / "cgroup",
            "PROC": self.folder / "proc",
            "SAVED": self.folder / "saved",
            "OWN_CGROUP": self.own_cgroup,
        }
        # Kubernetes turns $$ in a command into $.
        with subprocess.Popen(
            [*shell, PRELUDE + script.replace("$$", "$")],
            env={**os.environ, **folders, "MODE": mode, "INTERVAL_S": "0"},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        ) as self.process:
            self._read_round()
            try:
                yield
            finally:
                self.process.terminate()
                self.process.communicate(timeout=30)

    def next_round(self):
        print(file=self.process.stdin, flush=True)
        self._read_round()

    def _read_round(self):
        for line in self.process.stdout:
            if line == "asleep\n":
                return
            self.last_line = line


def usual_host(folder, pods=2500, system=20, version=2):
    by_hand = {"/kubepods.slice": pods, "/system.slice": system}
    return Host(folder, true_node(Layout(), version=version, by_hand=by_hand))


@pytest.mark.parametrize("version", [1, 2])
@pytest.mark.parametrize("layout", LAYOUTS)
def test_the_report_has_the_places_weights_and_counters_and_changes_nothing(
    tmp_path, layout, version
):
    node = true_node(LAYOUTS[layout], version=version)
    host = Host(tmp_path, node)
    before = host.weights()

    with host.pod("report"):
        assert Report.parse(host.last_line) == Report.parse(node.report(UPTIME_S))
        assert host.weights() == before


def test_a_quota_and_a_counter_of_a_hybrid_host_are_reported(tmp_path):
    host = usual_host(tmp_path, version=1)
    (host.root / "system.slice" / "cpuacct.usage").unlink()
    host.write("unified/system.slice/cpu.stat", "usage_usec 7000000")
    host.write("cpu/cpu.cfs_quota_us", 150_000)
    host.write("cpu/cpu.cfs_period_us", 500_000)

    with host.pod("report"):
        report = Report.parse(host.last_line)
    assert (report.used_s["/system.slice"], report.quota_cores) == (7, {"/": 0.3})


def test_a_nested_cluster_is_not_taken_for_the_node(tmp_path):
    host = usual_host(tmp_path)
    for cgroup in ("/aaa/kind", "/zzz/kind"):
        host.start("kubelet", cgroup, inner_pid=7)
        host.start("containerd", cgroup, inner_pid=8)
    host.start("dockerd", "/kubepods.slice/builder")

    with host.pod("report"):
        report = Report.parse(host.last_line)
    assert (report.kubelet, *report.runtimes) == (Layout.kubelet, Layout.runtime)


@pytest.mark.parametrize(
    ("version", "pods", "before", "during"),
    [
        (2, 2500, 100, 833),
        (1, 65_536, 1024, 21_845),
        (2, 150, 20, 100),  # A small node with an enforced reservation gets the default.
        (2, 2500, 2000, 2000),  # A higher weight stays.
    ],
)
def test_the_weight_is_raised_reported_and_restored(tmp_path, version, pods, before, during):
    host = usual_host(tmp_path, pods, before, version)
    weights = host.weights()

    with host.pod():
        assert host.weights() == weights | {"/system.slice": during}
        assert Report.parse(host.last_line).weights == host.weights()
    assert host.weights() == weights


@pytest.mark.parametrize(
    ("layout", "raised"),
    [
        ("runtime-in-hidden-slice", ["/system.slice", "/runtime.slice"]),
        ("kind", ["/kubelet.slice/kubelet.service"]),
        ("microk8s", ["/system.slice"]),
        ("lab", []),
    ],
)
def test_each_slice_is_raised_against_its_sibling_that_holds_the_pods(tmp_path, layout, raised):
    host = Host(tmp_path, true_node(LAYOUTS[layout]))
    weights = host.weights()

    with host.pod():
        assert host.weights() == weights | dict.fromkeys(raised, 833)
    assert host.weights() == weights


def test_a_weight_that_the_kubelet_sets_meanwhile_is_raised_again_and_restored(tmp_path):
    host = usual_host(tmp_path)
    with host.pod():
        host.set_weight("/system.slice", 39)
        host.next_round()
        assert host.weights()["/system.slice"] == 833
    assert host.weights()["/system.slice"] == 39


def test_the_old_weight_outlasts_a_killed_container(tmp_path):
    host = usual_host(tmp_path)
    with host.pod():
        host.process.kill()
    assert host.weights()["/system.slice"] == 833

    with host.pod():
        pass
    assert host.weights()["/system.slice"] == 20


@pytest.mark.parametrize(
    ("changes", "reason"),
    [
        ({"kubelet": "/kubepods.slice/kubelet.service"}, "no kubelet runs"),
        ({"programs": ("kubelet", "other")}, "no containerd"),
    ],
)
def test_an_unknown_layout_is_reported_and_changes_nothing(tmp_path, changes, reason):
    host = Host(tmp_path, true_node(replace(Layout(), **changes)))
    weights = host.weights()

    with host.pod():
        host.next_round()
        assert host.process.poll() is None
        assert host.weights() == weights
    with pytest.raises(NoMargin, match=reason):
        Report.parse(host.last_line)


@pytest.mark.needs("kubectl")
def test_the_mode_that_reports_has_no_privileges_and_does_not_replace_the_fix():
    rendered = yaml.safe_load(subprocess.check_output([kubectl(), "kustomize", MANIFESTS]))
    pod = rendered["spec"]["template"]["spec"]
    (container,) = pod["containers"]
    security = container["securityContext"]

    assert rendered["metadata"]["name"] != FIX["metadata"]["name"]
    assert rendered["spec"]["selector"] != FIX["spec"]["selector"]
    assert [item["value"] for item in container["env"] if item["name"] == "MODE"] == ["report"]
    assert security["runAsNonRoot"]
    assert not security.get("privileged")
    assert not security["allowPrivilegeEscalation"]
    assert security["capabilities"] == {"drop": ["ALL"]}
    assert [mount.get("readOnly") for mount in container["volumeMounts"]] == [True]
    assert [volume["name"] for volume in pod["volumes"]] == ["cgroups"]
