"""Tests what happens around a run on kind: the lab starts first, and the neighbour is removed however the run ends."""

from contextlib import nullcontext
from pathlib import Path

import pytest

from lab import api
from lab.backends.kind import local_lab, prepare, runner, world
from lab.clusters.kind import bring_up
from lab.clusters.kind.cluster import KindCluster
from lab.core import paths
from lab.core.errors import Aborted, Refused, Unavailable
from lab.experiments.load import load_experiment
from lab.images import versions
from lab.runner.life_cycle import RunOutcome
from lab.runner.lock import run_lock
from tests.support import histories
from tests.support.fake_engine import FakeDocker, clusters
from tests.support.fakes import FakeClock, FakeProgress

NEIGHBOUR = "cascade-lab-neighbour"


@pytest.fixture
def engine(monkeypatch, tmp_path):
    """Return an engine with the lab and a neighbour, on which every run is interrupted."""
    docker = FakeDocker("cascade-lab", NEIGHBOUR)
    for module in (world, prepare):
        monkeypatch.setattr(module, "open_all", lambda: clusters(docker))
    monkeypatch.setattr(KindCluster, "remove", lambda cluster: docker.clusters.pop(cluster.name))
    monkeypatch.setattr(local_lab, "ensure_up", lambda *_: None)
    monkeypatch.setattr(paths, "LOCK", tmp_path / "run.lock")
    outcome = RunOutcome(tmp_path / "run", "interrupted", "SIGINT", Aborted("finish the run", "ended by SIGINT"))
    monkeypatch.setattr(runner, "run_experiment", lambda *_: outcome)
    return docker


@pytest.mark.parametrize("another_run", [False, True])
def test_the_neighbour_is_removed_after_a_failure_unless_another_run_uses_it(another_run, engine):
    with run_lock(paths.LOCK, FakeClock()) if another_run else nullcontext(), pytest.raises(Aborted):
        api.run("shared-gossip")
    assert (NEIGHBOUR in engine.clusters) == another_run


def test_errors_during_the_cleanup_do_not_hide_the_error_of_the_run(engine, monkeypatch, capsys):
    def time_out(_):
        raise Unavailable("remove it", "timed out")

    monkeypatch.setattr(KindCluster, "remove", time_out)
    with pytest.raises(Aborted, match="SIGINT"):
        api.run("shared-gossip")
    assert "is not removed: timed out; try: lab heal the incomplete run is in " in " ".join(capsys.readouterr().err.split())


def test_an_interrupted_run_gets_a_report(engine, tmp_path):
    folder = histories.store(histories.cascade().stop(200).history(), tmp_path / "run")
    with pytest.raises(Aborted):
        api.run("cascade")
    assert (folder / "report.html").is_file()


def test_a_folder_that_is_taken_is_refused_before_the_lab_is_started(monkeypatch):
    monkeypatch.setattr(local_lab, "ensure_up", lambda *_: pytest.fail("the lab was started"))
    with pytest.raises(Refused, match="not empty"):
        api.run("baseline", out=Path(__file__).parent)


@pytest.mark.parametrize(("story", "collapsed"), [(histories.cascade, True), (histories.baseline, False)])
def test_a_cluster_that_lost_nodes_is_marked_for_recreation(engine, monkeypatch, tmp_path, story, collapsed):
    folder = histories.store(story().history(), tmp_path / "whole")
    monkeypatch.setattr(runner, "run_experiment", lambda *_: RunOutcome(folder, "completed", "", None))
    for name in ("KUBECONFIG", "CLUSTER_STAMP"):
        monkeypatch.setattr(paths, name, tmp_path / name)
    paths.KUBECONFIG.touch()
    paths.CLUSTER_STAMP.write_text("")
    api.run("cascade")
    assert (bring_up.why_unusable(clusters(engine)[0]) == "it lost nodes in the last run") == collapsed


def test_a_study_builds_another_consul_before_there_is_a_cluster(monkeypatch, tmp_path):
    built = []
    monkeypatch.setattr(prepare, "open_all", lambda: clusters(FakeDocker()))
    monkeypatch.setattr(paths, "LOCK", tmp_path / "run.lock")
    monkeypatch.setattr(prepare, "missing_parts", list)
    monkeypatch.setattr(prepare, "build_missing", lambda _, parts: built.extend(part.name for part in parts))
    monkeypatch.setattr(prepare.shippers, "without_unavailable_shippers", lambda _, experiment: (experiment, []))
    monkeypatch.setattr(prepare.shippers, "ensure_shipper_images", lambda *_: None)
    prepare.prebuild_images(FakeProgress(), [load_experiment("cascade", ["consul.version=1.22.3"])])
    assert versions.CONSUL_RECIPES["1.22.3"] in built
