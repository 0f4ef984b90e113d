"""Tests the layout, start and removal of the clusters of a run with several clusters."""

from types import SimpleNamespace

import pytest

from lab.backends.dispatch import refuse_unsupported
from lab.backends.kind import dry_run, prepare
from lab.clusters.kind import memory
from lab.clusters.kind.cluster import KindCluster
from lab.clusters.kind.config import group_configs, main_config
from lab.clusters.kind.group import ClusterGroup
from lab.core import paths
from lab.core.errors import Aborted, Refused
from lab.experiments.clusters import UNSUPPORTED_FIELDS
from lab.experiments.load import load_experiment
from lab.experiments.traits import calibration_key, iter_settings
from lab.platform.overlays import Overlay
from lab.probes.cluster_group import AnswerWatch
from lab.workload.settings import LoadSettings
from tests.support.fake_engine import FakeDocker, clusters
from tests.support.fakes import FakeProgress

SPLIT, LARGE = (
    load_experiment("small-clusters"),
    load_experiment("small-clusters", ["clusters.split=false"]),
)


@pytest.fixture
def docker(monkeypatch):
    """Return an engine with the lab's cluster. It counts in `created` how often a group was created."""
    docker = FakeDocker("cascade-lab")
    docker.created, docker.set_cpu_weight, docker.with_flags = 0, lambda *_: None, []

    def create(group, *_):
        assert not docker.clusters, "earlier clusters have the same names"
        docker.clusters = {member.name: list(member.roles) for member in group.members}
        docker.created += 1

    monkeypatch.setattr(KindCluster, "remove", lambda cluster: docker.clusters.pop(cluster.name))
    monkeypatch.setattr(ClusterGroup, "_create_in_parallel", create)
    monkeypatch.setattr(ClusterGroup, "_apply_further_manifests", lambda *_: None)
    monkeypatch.setattr(ClusterGroup, "start_pods", lambda *_: None)
    monkeypatch.setattr(ClusterGroup, "pin_nodes", lambda *_: None)
    monkeypatch.setattr(ClusterGroup, "spare_cpu_share", lambda *_: 1.0)
    monkeypatch.setattr(
        prepare.evictions,
        "set_eviction_flags",
        lambda _, cluster, __: docker.with_flags.append(cluster.name),
    )
    return docker


def start(docker, experiment):
    group = prepare.cluster_for(experiment, clusters(docker))
    group.state = paths.STATE
    prepare.reset_cluster(
        prepare.Preparation(FakeProgress(), group, experiment, Overlay.from_experiment(experiment))
    )
    return group


def test_both_arms_have_the_same_nodes_timers_and_calibration():
    split, large = group_configs(SPLIT.clusters), group_configs(LARGE.clusters)
    assert [
        [list(config.roles.values()).count("app") for config in arm] for arm in (split, large)
    ] == [[2, 2, 2], [6, 0, 0]]
    for arm in (split, large):
        assert all(
            config.document["kubeadmConfigPatches"]
            == main_config().document["kubeadmConfigPatches"]
            for config in arm
        )
        ports = [port for config in arm for port in config.host_ports]
        assert len(ports) == len(set(ports))
    assert calibration_key(SPLIT) == calibration_key(LARGE)


@pytest.mark.parametrize(("experiment", "further_hosts"), [(SPLIT, 2), (LARGE, 0)])
def test_caps_and_load_reach_all_clusters_with_pods(docker, experiment, further_hosts, tmp_path):
    group = start(docker, experiment)
    group.cap(dict.fromkeys(group.app_nodes, 0.1))
    assert len(docker.caps) == 6
    assert docker.with_flags == list(docker.clusters), "all clusters get the grace period"
    assert group.app_nodes[0] == "cascade-lab-worker2", "both arms stress the same node"
    assert (
        len(
            LoadSettings.for_workload(
                experiment.workload, tmp_path, 0, group.endpoints
            ).further_app_urls
        )
        == further_hosts
    )


def test_cleanup_removes_the_first_cluster_too_even_after_a_failed_start(docker, monkeypatch):
    def fail(*_):
        raise Aborted("start the pods", "timed out")

    paths.CLUSTER_STAMP.touch()
    monkeypatch.setattr(ClusterGroup, "start_pods", fail)
    with pytest.raises(Aborted):
        start(docker, SPLIT)
    assert not paths.CLUSTER_STAMP.exists()
    assert prepare.remove_temporary_clusters(FakeProgress(), clusters(docker))
    assert not docker.clusters
    docker.clusters = FakeDocker("cascade-lab").clusters
    assert not prepare.remove_temporary_clusters(FakeProgress(), clusters(docker))
    assert docker.clusters


def test_further_control_planes_count_for_memory():
    assert (
        memory.needed_bytes_for(LARGE)
        > memory.needed_bytes(LARGE.workload.pods, consul_load_gib=0) + memory.GIB
    )


@pytest.mark.parametrize(
    ("setting", "message"),
    [
        ("clusters.app_nodes=5", "multiple of clusters.count"),
        ("workload.pods=25", "multiple of clusters.count"),
        ("clusters.count=1", "must be at least 2"),
        ("faults.0.fault=pause-agents", "must be pause-broker or stress-node"),
        (
            "faults=[{fault: stress-node, nodes: 3, inject_at_s: 0, heal_at_s: 9}]",
            "must be at most 2",
        ),
        ("kubernetes.evict_pods=false", "must keep its default"),
        ("workload.through=balancer", "must keep its default"),
    ],
)
def test_settings_that_would_make_the_clusters_unequal_are_refused(setting, message):
    with pytest.raises(Refused, match=message):
        load_experiment("small-clusters", [setting])


def test_all_fixed_fields_exist():
    assert set(UNSUPPORTED_FIELDS) <= {setting.path for setting in iter_settings(SPLIT)}


def test_simulator_and_existing_clusters_refuse_several_clusters():
    for world, existing in (("sim", False), ("kind", True)):
        with pytest.raises(Refused, match=r"clusters\.count"):
            refuse_unsupported(SPLIT, world, existing_cluster=existing)


def test_the_dry_run_shows_the_layout_and_no_probe_of_the_balancer(monkeypatch):
    monkeypatch.setattr(dry_run, "_image_lines", lambda _: ())
    plan = "\n".join(dry_run.plan_lines(LARGE))
    assert "cluster 1: 6 app nodes, 18 pods\n    cluster 2: only a control plane" in plan
    assert "probe gossip:" in plan
    assert "probe lb" not in plan


def test_a_pod_has_answered_if_its_log_has_grown():
    def tally(lines):
        return lines.to_bytes(64, "little")

    files = iter([{"a": tally(1), "b": tally(0)}, {"a": tally(1), "b": tally(5), "c": tally(5)}])
    stopped, events = iter([False, False, True]), []
    watch = AnswerWatch(SimpleNamespace(read_counter_files=lambda: next(files)))
    watch.run(
        lambda _, fields: events.append(fields["pods"]),
        SimpleNamespace(wait=lambda _: next(stopped)),
    )
    assert events == [["a"], ["b", "c"]]
