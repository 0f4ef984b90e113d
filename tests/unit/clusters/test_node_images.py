"""An image that the node images do not have is loaded into the nodes that lack it, once."""

import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from lab.adapters import shell
from lab.clusters.kind import node_images
from lab.clusters.kind.node_images import EngineImage, load_into_nodes
from lab.core.errors import LabError
from lab.core.nodes import Nodes
from lab.experiments.runtime import CONTAINERD
from tests.support.fakes import FakeProgress

CONSUL = EngineImage("cascade-lab/consul:1.2.3", "sha256:new")
COLLECTOR = EngineImage("cascade-lab/otel-collector:1", "sha256:one")
RUNTIME = replace(
    CONTAINERD,
    listing=("cat", "store"),
    tag_command=("sh", "-c", 'grep -qx "$0" store && echo "$1" >> store'),
)


class Machine:
    """Each node of this fake is a folder, in which its commands really run. The file `store` lists the node's images."""

    def __init__(self, folder):
        self.folder, self.saved, self.imports_work = folder, [], True
        for node in "abc":
            (folder / node).mkdir()
            (folder / node / "store").write_text("docker.io/library/other:1\n")

    def call(self, command, *, node, argv, within_s, timeout_s):
        ran = subprocess.run(
            argv, cwd=self.folder / node, capture_output=True, text=True, check=False
        )
        return [ran.returncode, ran.stdout + ran.stderr]

    def run(self, argv, stdin=None, **_):
        if argv[1] == "save":
            self.saved.append(argv[4:])
            Path(argv[3]).write_text("".join(f"docker.io/{tag}\n" for tag in argv[4:]))
        elif self.imports_work:
            with (self.folder / argv[3] / "store").open("a") as store:
                store.write(stdin.read_text())

    def load(self, names, *images):
        self.saved.clear()
        nodes = Nodes(self.call, lambda: dict(zip("abc", "abc", strict=True)))
        return load_into_nodes(FakeProgress(), nodes, dict.fromkeys(names, RUNTIME), images)


@pytest.fixture
def machine(monkeypatch, tmp_path):
    machine = Machine(tmp_path)
    monkeypatch.setattr(shell, "run", machine.run)
    monkeypatch.setattr(node_images, "LOADED_IMAGES_FOLDER", "loaded")
    return machine


def test_a_missing_or_outdated_image_is_loaded_from_one_archive(machine):
    machine.load("b", CONSUL)
    machine.load("c", replace(CONSUL, id="sha256:old"))
    assert (machine.load("abc", CONSUL), machine.saved) == (["a", "c"], [[CONSUL.tag]])
    assert machine.load("abc", CONSUL) == machine.saved == []


def test_each_node_imports_only_what_it_lacks(machine):
    machine.load("a", CONSUL)
    assert machine.load("abc", CONSUL, COLLECTOR) == ["a", "b", "c"]
    assert sorted(machine.saved) == [[CONSUL.tag, COLLECTOR.tag], [COLLECTOR.tag]]


@pytest.mark.parametrize(
    ("alias", "stored"),
    [
        ("otel/contrib:2", "docker.io/otel/contrib:2"),
        ("r.example:5000/c", "r.example:5000/c:latest"),
        ("c:1", "docker.io/library/c:1"),
    ],
)
def test_another_name_for_a_loaded_image_needs_no_import(machine, tmp_path, alias, stored):
    machine.load("a", COLLECTOR)
    assert machine.load("a", replace(COLLECTOR, alias=alias)) == []
    assert stored in (tmp_path / "a" / "store").read_text().split()


def test_a_failed_import_raises_and_is_tried_again_next_time(machine):
    machine.imports_work = False
    with pytest.raises(LabError, match="the node only has"):
        machine.load("a", CONSUL)
    machine.imports_work = True
    assert machine.load("a", CONSUL) == ["a"]


def test_a_missing_layer_is_reported_with_its_remedy(machine, monkeypatch):
    def run(argv, **options):
        if argv[1] == "exec":
            raise LabError("run ctr", "exit 1: ctr: content digest sha256:4f4f: not found")
        machine.run(argv, **options)

    monkeypatch.setattr(shell, "run", run)
    with pytest.raises(LabError, match=r"(?s)consul:1.2.3 into a.*sha256:4f4f.*lab images build"):
        machine.load("a", CONSUL)
