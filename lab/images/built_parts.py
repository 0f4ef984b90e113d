"""Defines how each part is built from package registries, without a container registry.

A definition names the function that builds the part, the files and settings that go into its cache
key (see `lab.images.parts`), and the seconds that a first build takes on 2 cores. A *recipe* is a
folder below images/. The Go programs are defined in `lab.images.programs`.
"""

import os
from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from pathlib import Path

from lab.core.errors import Command, Refused
from lab.core.paths import cache
from lab.experiments.runtime import DOCKERD, DOCKERD_FLUENTD
from lab.images import containers, golang, jars, linked, node_scripts, nodes, programs, versions
from lab.images.debian import build_debian_image
from lab.images.parts import (
    BuildContext,
    BuildFunction,
    BuildResult,
    Part,
    are_files_present,
    recipe_folder,
)
from lab.images.table import image_of_part

CA_BUNDLES = ("/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt")
"""Debian and Red Hat keep the host's trusted certificates in these files."""

SIMPLE_IMAGE_BUILD_S = {
    "haproxy": 20,
    "python": 30,
    "node-agent": 5,
    "rsyslog": 20,
    "syslog-ng": 30,
}
"""These images need nothing but their recipe. The values are their build times."""


def part_to_build(name: str) -> Part:
    """Return the variant of the named part that is built, and not pulled."""
    if name.startswith("go-"):
        return programs.go_program_part(name)
    if name == DOCKERD.part:
        return _dockerd_node_part()

    parts = [*_download_parts(), *_base_parts(), *_node_parts(), *_service_parts()]
    return next(part for part in parts if part.name == name)


def _download_parts() -> list[Part]:
    kafka_jars = Part(
        "jars",
        jars.download_kafka_jars,
        are_files_present,
        files=_recipe_files("kafka", "pom.xml", "jars.lock"),
        expect_s=30,
        tools=("mvn",),
    )
    opensearch_zip = Part(
        "opensearch-zip",
        jars.download_opensearch,
        are_files_present,
        files=_recipe_files("opensearch", "zip.lock"),
        tools=("mvn",),
    )
    return [kafka_jars, opensearch_zip]


def _base_parts() -> list[Part]:
    """Return Debian, and the two steps from there to a node image like kind's own."""
    debian = _image_part("debian", build_debian_image, expect_s=60)
    node_base = _image_part(
        "node-base", nodes.build_node_base, expect_s=60, files=(recipe_folder("node-base"),)
    )
    kindest_node = _image_part(
        "kindest-node",
        nodes.build_kindest_node,
        expect_s=60,
        files=(recipe_folder("kube-proxy"),),
        settings=node_scripts.FOR_BUILT_KINDEST_NODE,
    )
    return [replace(debian, tools=("debootstrap",)), node_base, kindest_node]


def _node_parts() -> list[Part]:
    """Return the images of the core node and of the app nodes."""
    core_files = (recipe_folder("node-core"),)
    collector = _program_file("fluentd-collector")
    return [
        _worker_part("node-core", expect_s=25, files=core_files),
        _worker_part("node-core-light", expect_s=25, files=core_files),
        _worker_part("node-app", expect_s=20, scripts=node_scripts.FOR_APP_NODES),
        _worker_part("node-app-light", expect_s=20, scripts=node_scripts.FOR_APP_NODES),
        _dockerfile_part(DOCKERD_FLUENTD.part, collector, expect_s=5, uses_whole_recipe=True),
    ]


def _service_parts() -> list[Part]:
    """Return the images that pods and the node agent run."""
    opensearch = cache() / "opensearch" / f"opensearch-{versions.OPENSEARCH}"
    raft_vault = versions.VAULT_RAFT_RECIPE
    parts = [
        _dockerfile_part("kafka", {"libs": cache() / "jars"}, expect_s=60),
        _dockerfile_part("opensearch", {"opensearch": opensearch}, expect_s=5),
        _dockerfile_part("vault", _program_file("vault"), expect_s=3),
        _dockerfile_part(raft_vault, {"vault": golang.binary_path(raft_vault)}, expect_s=3),
        _dockerfile_part("consul-template", _program_file("consul-template"), expect_s=3),
        _dockerfile_part("otel-collector", _program_file("otelcol-contrib"), expect_s=3),
        _dockerfile_part("filebeat", _program_file("filebeat"), expect_s=3),
    ]
    parts += [_consul_part(name) for name in versions.CONSUL_RECIPES.values()]
    parts += [_pip_part(name) for name in ("workload", "locust", "receiver")]
    for name, expect_s in SIMPLE_IMAGE_BUILD_S.items():
        parts.append(_dockerfile_part(name, {}, expect_s=expect_s, uses_whole_recipe=True))
    return parts


def _image_part(
    name: str,
    build: BuildFunction,
    *,
    expect_s: float,
    files: tuple[Path, ...] = (),
    settings: tuple[str, ...] = (),
) -> Part:
    """Return a part that builds an image, with the dependencies from the table of images."""
    image = image_of_part(name)
    return Part(
        name,
        containers.removing_old_image(image.stamp, build),
        containers.is_image_present,
        needs=image.needs,
        files=files,
        settings=(image.tag, *settings),
        expect_s=expect_s,
        stamp=image.stamp,
    )


def _dockerfile_part(
    name: str, extra_files: Mapping[str, Path], *, expect_s: float, uses_whole_recipe: bool = False
) -> Part:
    """Return a part that runs a recipe's Dockerfile, with `extra_files` in the build context.

    Only the Dockerfile goes into the cache key, unless the image `uses_whole_recipe`.
    """
    image = image_of_part(name)

    def build(context: BuildContext) -> BuildResult:
        return containers.build_image(context, image.recipe, image.tag, extra_files)

    folder = recipe_folder(image.recipe)
    key_path = folder if uses_whole_recipe else folder / "Dockerfile"
    return _image_part(name, build, expect_s=expect_s, files=(key_path,))


def _worker_part(
    name: str, *, expect_s: float, files: tuple[Path, ...] = (), scripts: tuple[str, ...] = ()
) -> Part:
    """Return the part of a core or app node. `scripts` run after those that all such nodes get."""
    all_scripts = (*node_scripts.FOR_WORKER_NODES, *scripts)
    build = partial(nodes.build_worker_node, name, all_scripts)
    settings = (*nodes.UNUSED_IMAGES, *all_scripts)
    return _image_part(name, build, expect_s=expect_s, files=files, settings=settings)


def _dockerd_node_part() -> Part:
    """Return the dockerd node's part, which is rebuilt whenever the app node's image changes."""
    app_node_tag = image_of_part("node-app").tag
    app_node_id = containers.image_id(app_node_tag)
    if app_node_id is None:
        raise Refused(
            f"make {image_of_part(DOCKERD.part).tag}",
            f"it is made from {app_node_tag}, which is not here",
            Command("lab images ensure"),
        )

    return _image_part(
        DOCKERD.part,
        nodes.build_dockerd_node,
        expect_s=60,
        files=(recipe_folder(DOCKERD.part),),
        settings=(app_node_id,),
    )


def _consul_part(name: str) -> Part:
    """Return the part of a Consul image, whose label lists the Go modules for a run's history."""

    def build(context: BuildContext) -> BuildResult:
        program = golang.binary_path(name)
        labels = linked.linked_modules_label(program)
        tag = image_of_part(name).tag
        return containers.build_image(context, "consul", tag, {"consul": program}, labels)

    files = _recipe_files("consul", "Dockerfile")
    settings = (linked.LINKED_MODULES_LABEL,)
    return _image_part(name, build, expect_s=3, files=files, settings=settings)


def _pip_part(name: str) -> Part:
    build = partial(_build_with_pip, name)
    return _image_part(name, build, expect_s=20, files=(recipe_folder(name),))


def _build_with_pip(name: str, context: BuildContext) -> BuildResult:
    """Build an image whose pip trusts the host's certificates, because a proxy may intercept TLS.

    Only a temporary build stage contains the certificates.
    """
    bundle = _find_ca_bundle()
    extra_files = {"host-ca.crt": bundle} if bundle else {}
    return containers.build_image(context, name, image_of_part(name).tag, extra_files)


def _find_ca_bundle() -> Path | None:
    for path in (os.environ.get("PIP_CERT"), os.environ.get("SSL_CERT_FILE"), *CA_BUNDLES):
        if path and Path(path).is_file():
            return Path(path)
    return None


def _program_file(name: str) -> dict[str, Path]:
    """Return the extra files for a Dockerfile that copies one compiled program."""
    return {name: golang.binary_path(name)}


def _recipe_files(recipe: str, *names: str) -> tuple[Path, ...]:
    return tuple(recipe_folder(recipe) / name for name in names)
