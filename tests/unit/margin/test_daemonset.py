"""Runs the script of manifests/margin/kubelet-weight.yaml on a folder that stands for a node's cgroups."""

import os
import subprocess
from contextlib import contextmanager

import pytest
import yaml

from lab.core.paths import project
from lab.margin.cgroups import parse_daemonset_log
from lab.margin.judge import DAEMONSET_FILE

MANIFEST = yaml.safe_load((project() / DAEMONSET_FILE).read_text())
(CONTAINER,) = MANIFEST["spec"]["template"]["spec"]["containers"]
USUAL_UNITS = ("system.slice/kubelet.service", "system.slice/containerd.service")

SLEEP_UNTIL_ASKED = "sleep() { echo asleep; read -r _; }\n"
"""With this function, the test decides when the script's next round begins."""


class Node:
    def __init__(self, folder, weights, units=USUAL_UNITS, version=2):
        self.folder = folder
        self.root = folder / "cgroup" / ("" if version == 2 else "cpu")
        self.file = "cpu.weight" if version == 2 else "cpu.shares"

        (folder / "saved").mkdir()
        for path in (*weights, *units):
            (self.root / path).mkdir(parents=True, exist_ok=True)
        if version == 2:
            (self.root / "cgroup.controllers").touch()
        for cgroup, weight in weights.items():
            self.set_weight(cgroup, weight)

    def set_weight(self, cgroup, weight):
        (self.root / cgroup / self.file).write_text(f"{weight}\n")

    def weights(self):
        return {
            file.parent.name: int(file.read_text()) for file in self.root.glob(f"*/{self.file}")
        }

    @contextmanager
    def pod(self):
        """Run the script's first round, and delete the pod after the block."""
        *shell, script = CONTAINER["command"]
        folders = {"CGROUPS": str(self.folder / "cgroup"), "SAVED": str(self.folder / "saved")}
        with subprocess.Popen(
            [*shell, SLEEP_UNTIL_ASKED + script],
            env={**os.environ, **folders, "INTERVAL_S": "0"},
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
    weights = {"kubepods.slice": pods, "system.slice": before, "user.slice": 7}
    node = Node(tmp_path, weights, version=version)

    with node.pod():
        assert node.weights() == weights | {"system.slice": during}
        logged = parse_daemonset_log(node.last_line)
        assert logged == {"/kubepods.slice": pods, "/system.slice": during}
    assert node.weights() == weights


def test_both_slices_are_raised_if_kubelet_and_runtime_are_apart(tmp_path):
    weights = {"kubepods": 900, "kubereserved.slice": 7, "runtime.slice": 100, "system.slice": 100}
    units = ("kubereserved.slice/kubelet.service", "runtime.slice/a.slice/crio.service")
    node = Node(tmp_path, weights, units)

    with node.pod():
        assert node.weights() == weights | {"kubereserved.slice": 300, "runtime.slice": 300}
    assert node.weights() == weights


def test_a_weight_that_the_kubelet_sets_meanwhile_is_raised_again_and_restored(tmp_path):
    node = Node(tmp_path, {"kubepods.slice": 2500, "system.slice": 20})
    with node.pod():
        node.set_weight("system.slice", 39)
        node.next_round()
        assert node.weights()["system.slice"] == 833
    assert node.weights()["system.slice"] == 39


def test_the_old_weight_outlasts_a_killed_container(tmp_path):
    node = Node(tmp_path, {"kubepods.slice": 2500, "system.slice": 20})
    with node.pod():
        node.process.kill()
    assert node.weights()["system.slice"] == 833

    with node.pod():
        pass
    assert node.weights()["system.slice"] == 20


@pytest.mark.parametrize(
    ("pods", "units", "reason"),
    [
        ("kubelet.slice", USUAL_UNITS, "no top-level cgroup"),
        ("kubepods.slice", ["kubepods.slice/kubelet.service"], "no slice holds"),
    ],
)
def test_an_unknown_layout_fails_and_changes_nothing(tmp_path, pods, units, reason):
    weights = {pods: 2500, "system.slice": 100}
    node = Node(tmp_path, weights, units)
    with node.pod():
        assert node.process.wait(30) == 1
    assert reason in node.last_line
    assert node.weights() == weights
