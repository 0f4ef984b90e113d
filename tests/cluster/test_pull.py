"""These tests start with an empty cache, pull stand-ins for the official images from a local registry, and run a baseline."""

import contextlib
import json
import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from lab.adapters.clock import SystemClock
from lab.adapters.kafka import Broker
from lab.clusters.kind import engine
from lab.clusters.kind.cluster import open_main
from lab.core.errors import Unavailable
from lab.core.paths import cache
from lab.faults.pause_broker import BROKER
from lab.images import build, containers, pull
from lab.images.schedule import missing_parts
from tests.cluster.command import lab, verdict
from tests.support.fakes import FakeProgress
from tests.support.stand_ins import serving

pytestmark = [pytest.mark.cluster, pytest.mark.long]

SHORT = (
    "workload.pods=2",
    "steady_s=10",
    "outage_s=5",
    "flood_s=5",
    "recovery_s=10",
    "metastable_after_s=5",
)
SHORT += ("workload.lines_per_request=20", "shape.capped=false")
BUILT_NOT_PULLED = {
    "go-kind",
    "go-consul",
    "consul",
    "workload",
    "node-agent",
    "node-core",
    "node-app",
}
"""These images are always built: no registry has them, or their versions are compared (Consul)."""
RESTARTED_WITHIN_S = 120.0
"""A broker starts in 5 to 10 s on two idle cores."""


@pytest.fixture(scope="module")
def bare() -> Iterator[Path]:
    """Provide an empty cache and a registry with the stand-ins. Go's cache is shared, because compiling is not under test."""
    lab("down")
    engine.ensure_engine(FakeProgress())
    if pull.pulled_parts():
        pytest.skip("stand-ins are made of built images, and here the official ones were pulled")
    if missing_parts(build.default_parts()):
        assert lab("images", "build", timeout_s=3600).code == 0
    usual = cache()
    place = Path(
        tempfile.mkdtemp(prefix="cascade-lab-bare-", dir="/var/tmp")
    )  # pytest would delete its folder too early.
    with serving(FakeProgress()) as address, pytest.MonkeyPatch.context() as patch:
        lab("down")
        for name in ("go", "tools"):
            if (usual / name).is_dir():
                (place / name).symlink_to(usual / name)
        patch.setenv("CASCADE_LAB_CACHE", str(place))
        patch.setenv("CASCADE_LAB_REGISTRY", address)
        yield place
        lab("down")
    shutil.rmtree(place, ignore_errors=True)


def test_heal_and_down_need_no_images(bare: Path) -> None:
    """This is the state after a first `lab up` was interrupted while it made the images."""
    engine.ensure_engine(FakeProgress())
    assert [lab(command).code for command in ("heal", "down")] == [0, 0]


def test_a_bare_machine_pulls_what_a_registry_has_and_comes_up(bare: Path) -> None:
    engine.ensure_engine(FakeProgress())
    before = set(containers.image_ids())
    answer = lab("up", timeout_s=1800)
    assert answer.code == 0, answer.text
    assert pull.pulled_parts() == pull.PULLABLE_PARTS
    made = set(json.loads((bare / "logs" / "timings.json").read_text(encoding="utf-8")))
    assert made == pull.PULLABLE_PARTS | BUILT_NOT_PULLED | {"kubectl"}
    assert [
        name
        for name in set(containers.image_ids()) - before
        if not name.startswith(("cascade-lab/", "<none>"))
    ] == []


def test_a_node_with_a_docker_daemon_is_made_from_the_pulled_one(bare: Path) -> None:
    """The official node has a containerd of its own, and not Debian's package."""
    answer = lab("images", "build", "--runtime", "dockerd", timeout_s=1800)
    assert answer.code == 0, answer.text


def test_a_short_baseline_runs_on_pulled_images(bare: Path) -> None:
    """The run is too short for a verdict on all links, but shows that log lines reach Kafka and that nodes stay Ready."""
    folder = bare / "run"
    words = [word for change in SHORT for word in ("--set", change)]
    answer = lab("run", "baseline", "--out", str(folder), *words)
    assert answer.code in {0, 1, 3}, answer.text
    found = verdict(folder)
    logs = dict(found["logs"])
    assert logs["delivered"] > 0
    quiet = {link["link"] for link in found["links"] if link["status"] == "quiet"}
    assert quiet >= {0, 3, 4, 6}, answer.text


def test_kafka_s_log_outlives_its_container(bare: Path) -> None:
    cluster, clock = open_main(), SystemClock()

    def broker() -> str:
        return cluster.nodes.run(cluster.core, ["pgrep", "-x", BROKER]).output

    def lines() -> int | None:
        with contextlib.closing(Broker(clock)) as asked, contextlib.suppress(Unavailable):
            return asked.end_offset("logs", 5)
        return None

    first, before = broker(), lines()
    assert before
    assert cluster.nodes.run(cluster.core, ["pkill", "-KILL", "-x", BROKER]).code == 0
    end_s = clock.now_s() + RESTARTED_WITHIN_S
    while clock.now_s() < end_s and (broker() in {"", first} or lines() is None):
        clock.sleep(1)
    after = lines()
    assert after is not None
    assert after >= before
