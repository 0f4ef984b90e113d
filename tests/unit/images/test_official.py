"""Manifests, recipes and code must fit the properties of the official images (tests/data/official-images/facts.yaml)."""

import re
from pathlib import PurePosixPath

import pytest
from ruamel.yaml import YAML

from lab.core.paths import project
from lab.images.pull import PULLABLE_PARTS
from lab.images.table import image_of_part
from tests.support.stand_ins import FACTS, official

BY_TAG = {
    image_of_part(part).tag: FACTS[official(image_of_part(part))[0]] for part in PULLABLE_PARTS
}
SHELLS = {"/bin/sh", "sh"}


def pods():
    """Return every pod of the manifests that runs an official image, by its object's name."""
    for file in sorted((project() / "manifests" / "core").glob("*.yaml")):
        for manifest in YAML(typ="safe").load_all(file.read_text()):
            spec = manifest.get("spec", {}).get("template", {}).get("spec", {}) if manifest else {}
            if any(container["image"] in BY_TAG for container in spec.get("containers", ())):
                yield manifest["metadata"]["name"], spec


PODS = dict(pods())
CONTAINERS = [
    container
    for pod in PODS.values()
    for container in pod["containers"]
    if container["image"] in BY_TAG
]


def test_all_pods_with_official_images_are_found():
    assert set(PODS) == {"balancer", "canary", "kafka", "vault"}


@pytest.mark.parametrize("container", CONTAINERS, ids=lambda container: container["name"])
def test_a_container_fits_the_platform_path_user_and_volumes_of_its_image(container):
    facts, program = BY_TAG[container["image"]], container["command"][0]
    assert "linux/amd64" in facts["platforms"]
    assert program in SHELLS or facts["programs"][program] in facts["path"].split(":")
    assert not facts["user"]["id"] or all(
        port["containerPort"] >= 1024 for port in container.get("ports", ())
    )
    mounted = {PurePosixPath(mount["mountPath"]) for mount in container.get("volumeMounts", ())}
    for volume in map(PurePosixPath, facts["volumes"]):
        assert mounted.isdisjoint(volume.parents), (
            f"{volume} would be empty after each restart of the container"
        )


def test_kafka_keeps_its_log_on_the_pod_s_volume():
    (kafka,) = PODS["kafka"]["containers"]
    config = (project() / "manifests/core/kafka-config.yaml").read_text()
    assert re.search(r"log\.dirs=(\S+)", config)[1] in {
        mount["mountPath"] for mount in kafka["volumeMounts"]
    }


@pytest.mark.parametrize("name", sorted(PODS))
def test_containers_that_signal_each_other_set_their_user(name):
    pod = PODS[name]
    users = {
        BY_TAG[container["image"]]["user"]["id"]
        for container in pod["containers"]
        if container["image"] in BY_TAG
    }
    assert len(users) == 1 or "runAsUser" in pod["securityContext"]
