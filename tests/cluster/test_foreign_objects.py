"""Foreign objects with names like the lab's survive `lab up` and `lab down`."""

import subprocess
from collections.abc import Iterator

import pytest

from lab.adapters.docker import AGENT_CONTAINER, AGENT_VOLUME, NETWORK
from lab.clusters.kind import engine
from tests.cluster.command import docker, lab
from tests.support.fakes import FakeProgress

pytestmark = [pytest.mark.cluster, pytest.mark.long]

IMAGE = "cascade-lab/strangers:1"
UNRELATED = {
    "network": "lab",
    "volume": "cascade-lab",
    "container": "cascade-lab-bake-strangers",
    "image": IMAGE,
}
CONFLICTING = {"network": NETWORK, "container": AGENT_CONTAINER, "volume": AGENT_VOLUME}


def create(kind: str, name: str) -> None:
    if kind == "image":
        subprocess.run(
            ["docker", "import", "-", name], input=bytes(10240), check=True
        )  # an empty archive
    else:
        docker(
            kind, "create", *(["--name", name, IMAGE, "nothing"] if kind == "container" else [name])
        )


def object_ids(objects: dict[str, str]) -> dict[str, str]:
    """Return the id of each object; a recreated object of the same name would have another."""
    return {
        kind: docker(
            kind, "inspect", "--format", "{{.CreatedAt}}" if kind == "volume" else "{{.Id}}", name
        )
        for kind, name in objects.items()
    }


@pytest.fixture
def foreign_objects() -> Iterator[dict[str, str]]:
    """Create foreign objects that do not conflict with the lab."""
    lab("down")
    engine.ensure_engine(FakeProgress())
    for kind in ("image", "network", "volume", "container"):
        create(kind, UNRELATED[kind])
    yield object_ids(UNRELATED)
    engine.ensure_engine(FakeProgress())
    for kind, name in (
        *CONFLICTING.items(),
        *reversed(UNRELATED.items()),
    ):  # some are gone after a passed test
        subprocess.run(["docker", kind, "rm", name], capture_output=True, check=False)
    lab("down")


def test_foreign_objects_survive_up_and_down(foreign_objects: dict[str, str]) -> None:
    for kind, name in CONFLICTING.items():
        create(kind, name)
    conflicting_ids = object_ids(CONFLICTING)
    refused = lab("up")
    assert refused.code == 2, refused.text
    assert all(f"{kind} {name}" in refused.words for kind, name in CONFLICTING.items())
    assert lab("down").code == 0
    engine.ensure_engine(FakeProgress())
    assert object_ids(CONFLICTING) == conflicting_ids
    for kind, name in CONFLICTING.items():
        docker(kind, "rm", name)
    assert lab("up", timeout_s=3600).code == 0
    assert object_ids(UNRELATED) == foreign_objects
    assert lab("down").code == 0
    engine.ensure_engine(FakeProgress())
    assert object_ids(UNRELATED) == foreign_objects
