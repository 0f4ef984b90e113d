import re

import pytest

from lab.clusters.kind.config import main_config
from lab.core.errors import LabError, Refused
from lab.core.paths import project
from lab.experiments.runtime import DOCKERD, DOCKERD_FLUENTD
from lab.images import build, containers, lockfile, nodes, schedule, versions
from lab.images.pull import PULLABLE_PARTS
from lab.images.table import IMAGES, ON_REQUEST_IMAGES, start_images
from tests.support.fakes import FakeProgress

LISTING = """\
REF                                       TYPE      DIGEST      SIZE    PLATFORMS   LABELS
registry.example/etcd:3.6.5-0             manifest  sha256:aaa  25 MiB  linux/amd64 -
sha256:0123                               manifest  sha256:aaa  25 MiB  linux/amd64 -
registry.example/coredns/coredns:v1.12.1  manifest  sha256:bbb  52 MiB  linux/amd64 -
docker.io/library/consul:1.2.2            manifest  sha256:ccc  99 MiB  linux/amd64 -
"""


def test_every_image_that_kind_config_and_the_manifests_name_is_in_the_table():
    tags = {image.tag for image in (*IMAGES, *ON_REQUEST_IMAGES)}
    files = [*project().glob("kind-*.yaml"), *(project() / "manifests").rglob("*.yaml")]
    # Users apply this one to their own clusters, so the lab never loads its image.
    files.remove(project() / "manifests" / "margin" / "kubelet-weight.yaml")
    named = {
        name
        for file in files
        for name in re.findall(
            r"^\s*(?:- )?image: \"?([^\s\"{}]+:[^\s\"{}]+)\"?\s*$", file.read_text(), re.MULTILINE
        )
    }
    assert named <= tags
    assert "cascade-lab/node:v1.34.3" in named


@pytest.mark.parametrize("pulled", [(), PULLABLE_PARTS])
def test_every_part_has_its_recipe_and_what_is_pulled_is_not_compiled(pulled):
    parts = schedule.in_dependency_order(build.default_parts(pulled))
    names = {part.name for part in parts}
    assert all(file.exists() for part in parts for file in part.files)
    assert {"node-core", "node-app", "go-kind", "go-consul"} <= names
    assert names & {"kubectl", "go-kubernetes"} == {"kubectl" if pulled else "go-kubernetes"}
    assert not names & {image.part for image in ON_REQUEST_IMAGES}


def test_a_light_start_gets_the_images_of_its_nodes():
    named = {node["image"] for node in main_config().with_light_images().document["nodes"]}
    assert named == {image.tag for image in start_images(light=True) if image.on == "node"}


@pytest.mark.parametrize(
    ("asked", "names"),
    [
        ({}, ""),
        ({"vault": "raft"}, "debian go-vault-1.4.3 vault-1.4.3"),
        (
            {"runtime": DOCKERD_FLUENTD},
            "go-cri-dockerd node-dockerd go-fluentd-collector node-dockerd-fluentd",
        ),
        *(
            ({"consul": version}, f"debian go-{recipe} {recipe}")
            for version, recipe in list(versions.CONSUL_RECIPES.items())[1:]
        ),
    ],
)
def test_an_image_on_request_is_built_with_only_what_it_needs(monkeypatch, asked, names):
    monkeypatch.setattr(containers, "image_id", lambda tag: "sha256:app-node")
    parts = build.parts_on_request(FakeProgress(), **asked)
    assert [part.name for part in parts] == names.split()
    assert all(file.exists() for part in parts for file in part.files)
    assert all(
        ("sha256:app-node" in part.settings) == (part.name == DOCKERD.part) for part in parts
    )


def test_the_dockerd_node_requires_the_app_node_image(monkeypatch):
    monkeypatch.setattr(containers, "image_id", lambda tag: None)
    with pytest.raises(Refused, match="lab images ensure"):
        build.parts_on_request(FakeProgress(), runtime=DOCKERD)


def test_the_dockerd_archive_has_the_tagged_app_images_in_start_order():
    stored = [
        "docker.io/library/consul:1.2.2",
        "registry.k8s.io/coredns/coredns:v1",
        "registry.k8s.io/kube-proxy:v1",
        "registry.k8s.io/pause:3",
    ]
    digests = ["registry.k8s.io/pause@sha256:1", "sha256:2"]
    assert nodes.select_app_node_images([*stored, *digests]) == [stored[2], stored[3], stored[0]]


def test_every_dockerfile_base_is_in_the_image_table():
    tags = {
        "scratch",
        *(image.tag for image in (*IMAGES, *ON_REQUEST_IMAGES)),
    }  # scratch is the word for no base
    for recipe in (project() / "images").glob("*/Dockerfile"):
        for base in re.findall(r"^FROM (\S+)", recipe.read_text(), re.MULTILINE):
            assert base in tags, f"{recipe} stands on {base}"


@pytest.mark.parametrize(
    ("recipe", "pin"),
    [
        ("kubernetes", f"k8s.io/kubernetes v{versions.KUBERNETES}"),
        ("vault", f"github.com/hashicorp/vault v{versions.VAULT}"),
        (versions.VAULT_RAFT_RECIPE, f"github.com/hashicorp/vault v{versions.VAULT_RAFT}"),
        ("consul-template", f"github.com/hashicorp/consul-template v{versions.CONSUL_TEMPLATE}"),
    ],
)
def test_the_pins_agree_with_the_versions(recipe, pin):
    assert pin in (project() / "images" / recipe / "go.mod").read_text()


def test_the_jars_lock_names_kafka_at_its_version():
    assert f"kafka_2.13-{versions.KAFKA}.jar" in lockfile.read_checksums("kafka", "jars.lock")
    assert (
        f"<kafka.version>{versions.KAFKA}<"
        in (project() / "images" / "kafka" / "pom.xml").read_text()
    )


def test_a_changed_a_new_and_a_missing_jar_are_all_named(tmp_path):
    for name in ("good", "changed", "new"):
        (tmp_path / f"{name}.jar").write_text(name)
    locked = {
        **lockfile.compute_checksums(tmp_path),
        "changed.jar": "0" * 64,
        "missing.jar": "0" * 64,
    }
    del locked["new.jar"]
    with pytest.raises(LabError, match=r"changed\.jar, missing\.jar, new\.jar"):
        lockfile.verify_checksums(tmp_path, locked)


def test_all_references_of_an_image_are_found():
    assert nodes.references_to_images(LISTING, ("etcd",)) == [
        "registry.example/etcd:3.6.5-0",
        "sha256:0123",
    ]
    assert nodes.references_to_images(LISTING, ()) == []
