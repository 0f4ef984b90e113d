"""An image that the node images do not have is loaded into the nodes that lack it, once."""

import pytest

from lab.adapters import shell
from lab.clusters.kind.node_images import EngineImage, load_into_nodes
from lab.core.errors import LabError
from lab.core.nodes import Nodes
from lab.experiments.runtime import CONTAINERD, DOCKERD
from tests.fakes import FakeProgress

IMAGE = EngineImage("cascade-lab/consul:1.2.3", "sha256:new")
MARK = "/run/lab-images/cascade-lab_consul:1.2.3"


class Machine:
    """This fake records the nodes' marker files and images, and the commands sent to the engine."""

    def __init__(self, **marks):
        self.marks, self.stores, self.ran = marks, {}, []
        self.imports = "cascade-lab/consul:1.2.3"

    def call(self, command, *, node, argv, within_s, timeout_s):
        if argv[0] == "cat":
            return [0, self.marks[node]] if argv[1] == MARK and self.marks.get(node) else [1, "No such file"]
        if argv[0] == "sh":
            assert argv[-1].endswith(f"printf %s sha256:new > {MARK}")
            self.marks[node] = "sha256:new"
            return [0, ""]
        return [0, self.stores.get(node, "")]

    def run(self, argv, stdin=None, **_):
        self.ran.append(argv)
        if argv[1] == "exec":
            assert stdin.name == "image.tar"
            self.stores[argv[3]] = f"docker.io/library/other:1\ndocker.io/{self.imports}\n"

    def load(self, **runtimes):
        return load_into_nodes(FakeProgress(), Nodes(self.call, lambda: dict(zip("abc", "abc", strict=True))), runtimes, IMAGE)


@pytest.fixture
def machine(monkeypatch, tmp_path):
    machine = Machine(b="sha256:new", c="sha256:old")
    monkeypatch.setattr(shell, "run", machine.run)
    return machine


def test_a_missing_or_outdated_image_is_loaded_from_one_archive(machine):
    assert machine.load(a=CONTAINERD, b=CONTAINERD, c=DOCKERD) == ["a", "c"]
    assert machine.ran[0][1] == "save"
    assert {argv[3]: argv[4] for argv in machine.ran[1:]} == {"a": "ctr", "c": "docker"}
    machine.ran.clear()
    assert machine.load(a=CONTAINERD, b=CONTAINERD, c=DOCKERD) == machine.ran == []


def test_a_failed_import_raises_and_writes_no_marker(machine):
    machine.imports = "cascade-lab/consul:1.2.2"
    with pytest.raises(LabError, match="the node only has"):
        machine.load(a=CONTAINERD)
    assert "a" not in machine.marks
