"""Defines each image as a part that is built from package registries or pulled, with its build time on 2 cores."""

import os
import shutil
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

from lab.adapters import shell
from lab.adapters.clock import SystemClock
from lab.core.errors import Refused
from lab.core.paths import cache, project
from lab.core.progress import Progress
from lab.experiments.runtime import CONTAINERD, DOCKERD, DOCKERD_FLUENTD, NodeRuntime
from lab.experiments.vault import DEFAULT_STORAGE, Storage
from lab.images import containers, golang, linked, nodes, programs, pull, versions
from lab.images.debian import build_debian_image
from lab.images.jars import download_kafka_jars, download_opensearch
from lab.images.parts import BuildContext, BuildFunction, Part, are_files_present, last_build_result, read_json
from lab.images.schedule import BuildResults, build_parts
from lab.images.table import image_of_part, start_images

CA_BUNDLES = ("/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt")
"""Debian and Red Hat keep the host's trusted certificates in these files."""

NODE_IMAGE_SETTINGS = (*nodes.UNUSED_IMAGES, nodes.REMOVE_FUSE_SNAPSHOTTER, nodes.REMOVE_CONTAINER_HOOK, nodes.FIX_GO_PROCESSORS)

SIMPLE_IMAGE_BUILD_S = {"haproxy": 20, "python": 30, "node-agent": 5, "rsyslog": 20, "syslog-ng": 30}
"""These images need only their folder below images/. The values are build times in seconds."""


def build_all(progress: Progress, *, from_scratch: bool = False) -> BuildResults:
    """Build all missing images. The container engine must be running (lab.clusters.kind.engine.ensure_engine).

    Args:
        progress: shows one step per part, two at a time, from two threads.
        from_scratch: first delete all stamps, programs, caches and images of the lab.

    Raises:
        Refused: a build tool is missing and the lab cannot install it.
        LabError: a part failed; the message names its log. Finished parts are kept.
    """
    golang.ensure_toolchain(progress)
    if from_scratch:
        remove_built_images(progress)
    return build_missing(progress, default_parts())


def default_parts(pulled: Collection[str] = (), registry: str = "", *, light: bool = False) -> list[Part]:
    """Return every part that a new cluster needs.

    Args:
        pulled: parts whose images are pulled; their build dependencies are skipped.
        registry: HOST:PORT of a registry to use instead of the engine's default.
        light: whether the cluster is only for shipper tests.
    """
    running = [image.part for image in start_images(light=light)]
    kubectl = [pull.kubectl_part()] if "kindest-node" in pulled else []
    base = ["debian"] if light else []  # Shippers' images are built on it, and building it later instead of pulling it would need root.
    return [*with_dependencies(["go-kind", *running, *base], pulled, registry), *kubectl]


def parts_on_request(
    progress: Progress,
    consul: str = versions.CONSUL,
    vault: Storage = DEFAULT_STORAGE,
    runtime: NodeRuntime = CONTAINERD,
) -> list[Part]:
    """Return the parts of the requested images that are not in the default set, with their dependencies.

    `progress` shows the download of a Go toolchain, if one is needed.
    """
    names = part_names_on_request(consul, vault, runtime)
    if names:
        golang.ensure_toolchain(progress)
    return with_dependencies(names, pull.pulled_parts())


def part_names_on_request(consul: str, vault: Storage, runtime: NodeRuntime) -> list[str]:
    """Return the parts of those of these images that are not in the default set."""
    names = []
    if consul != versions.CONSUL:
        names.append(versions.CONSUL_RECIPES[consul])
    if vault != DEFAULT_STORAGE:
        names.append(versions.VAULT_RAFT_RECIPE)
    if runtime != CONTAINERD:
        names.append(runtime.part)
    return names


def parts_for_existing_cluster() -> list[Part]:
    """Return the parts of the images that only an existing cluster needs."""
    return with_dependencies(["locust"], pull.pulled_parts())


def build_missing(progress: Progress, wanted: Sequence[Part]) -> BuildResults:
    """Build the wanted parts that are missing or outdated.

    Raises:
        Refused: a build tool is missing and the lab cannot install it.
        LabError: a part failed; the message names its log.
    """
    return build_parts(wanted, progress, SystemClock(), nodes.remove_build_leftovers)


def with_dependencies(names: Sequence[str], pulled: Collection[str], registry: str = "") -> list[Part]:
    """Return these parts, each after those that it is made from."""
    needed: dict[str, Part] = {}
    for name in names:
        part = pull.pulled_image_part(image_of_part(name), registry) if name in pulled else _part_to_build(name)
        needed |= {need.name: need for need in with_dependencies(part.needs, pulled, registry)}
        needed[name] = part
    return list(needed.values())


def _part_to_build(name: str) -> Part:
    """Return the variant of a part that is built from package registries."""
    if name.startswith("go-"):
        return programs.go_program_part(name)
    if name == DOCKERD.part:
        return _dockerd_node_part()
    vaults = ("vault", versions.VAULT_RAFT_RECIPE)
    consuls = versions.CONSUL_RECIPES.values()
    table = (
        Part(
            "jars",
            download_kafka_jars,
            are_files_present,
            files=_recipe_files("kafka", "pom.xml", "jars.lock"),
            expect_s=30,
            tools=("mvn",),
        ),
        Part("opensearch-zip", download_opensearch, are_files_present, files=_recipe_files("opensearch", "zip.lock"), tools=("mvn",)),
        replace(_image_part("debian", build_debian_image, 60), tools=("debootstrap",)),
        _image_part("node-base", nodes.build_node_base, 60, _recipe_files("node-base")),
        _image_part(
            "kindest-node",
            nodes.build_kindest_node,
            60,
            _recipe_files("kube-proxy"),
            (nodes.DROP_RESOURCE_LIMITS, nodes.REMOVE_FUSE_SNAPSHOTTER),
        ),
        *(_node_part(part, 25, _recipe_files("node-core")) for part in ("node-core", "node-core-light")),
        *(_node_part(part, 20, scripts=(nodes.MOVE_KUBELET_TO_OWN_SLICE,)) for part in ("node-app", "node-app-light")),
        *(_image_part(part, partial(_build_with_pip, part), 20, _recipe_files(part)) for part in ("workload", "locust", "receiver")),
        _dockerfile_part("kafka", 60, {"libs": cache() / "jars"}, "Dockerfile"),
        _dockerfile_part("opensearch", 5, {"opensearch": cache() / "opensearch" / f"opensearch-{versions.OPENSEARCH}"}, "Dockerfile"),
        _dockerfile_part("consul-template", 3, {"consul-template": golang.binary_path("consul-template")}, "Dockerfile"),
        _dockerfile_part("otel-collector", 3, {"otelcol-contrib": golang.binary_path("otelcol-contrib")}, "Dockerfile"),
        _dockerfile_part("filebeat", 3, {"filebeat": golang.binary_path("filebeat")}, "Dockerfile"),
        _dockerfile_part(DOCKERD_FLUENTD.part, 5, {"fluentd-collector": golang.binary_path("fluentd-collector")}),
        *(_dockerfile_part(vault, 3, {"vault": golang.binary_path(vault)}, "Dockerfile") for vault in vaults),
        *(_dockerfile_part(part, expect_s, {}) for part, expect_s in SIMPLE_IMAGE_BUILD_S.items()),
        *(
            _image_part(consul, partial(_build_consul, consul), 3, _recipe_files("consul", "Dockerfile"), (linked.LINKED_MODULES_LABEL,))
            for consul in consuls
        ),
    )
    return next(part for part in table if part.name == name)


def _node_part(part: str, expect_s: float, files: tuple[Path, ...] = (), scripts: tuple[str, ...] = ()) -> Part:
    return _image_part(part, partial(nodes.build_node_image, part, scripts), expect_s, files, (*NODE_IMAGE_SETTINGS, *scripts))


def _dockerd_node_part() -> Part:
    """Return the dockerd node's part, which is rebuilt whenever the app node image changes."""
    base = image_of_part("node-app").tag
    made_from = containers.image_id(base)
    if made_from is None:
        raise Refused(f"make {image_of_part(DOCKERD.part).tag}", f"it is made from {base}, which is not here", "lab images ensure")
    return _image_part(DOCKERD.part, nodes.build_dockerd_node, 60, _recipe_files(DOCKERD.part), (made_from,))


def _image_part(part: str, make: BuildFunction, expect_s: float, files: tuple[Path, ...] = (), settings: tuple[str, ...] = ()) -> Part:
    image = image_of_part(part)
    made = containers.removing_old_image(image.stamp, make)
    return Part(part, made, containers.is_image_present, image.needs, files, (image.tag, *settings), expect_s, stamp=image.stamp)


def _dockerfile_part(part: str, expect_s: float, extra: Mapping[str, Path], *files: str) -> Part:
    """Return a part that builds an image from the `extra` files and its folder below images/, which all its versions share."""
    image = image_of_part(part)
    recipe = image.name or part
    return _image_part(
        part, lambda context: containers.build_image(context, recipe, image.tag, extra), expect_s, _recipe_files(recipe, *files)
    )


def _build_consul(part: str, context: BuildContext) -> dict[str, Any]:
    """Build a Consul image with a label that lists the linked Go modules, for the history of a run."""
    program = golang.binary_path(part)
    return containers.build_image(context, "consul", image_of_part(part).tag, {"consul": program}, linked.linked_modules_label(program))


def _recipe_files(name: str, *files: str) -> tuple[Path, ...]:
    """Return the files of images/NAME whose change causes a new build; all, unless some are named."""
    folder = project() / "images" / name
    return tuple(folder / file for file in files) if files else (folder,)


def _build_with_pip(part: str, context: BuildContext) -> dict[str, Any]:
    """Build an image whose pip trusts the host's certificates, because a proxy may intercept TLS. Only a temporary build stage contains
    them.
    """
    candidates = (os.environ.get("PIP_CERT", ""), os.environ.get("SSL_CERT_FILE", ""), *CA_BUNDLES)
    bundle = next((Path(path) for path in candidates if path and Path(path).is_file()), None)
    return containers.build_image(context, part, image_of_part(part).tag, {"host-ca.crt": bundle} if bundle else {})


def remove_built_images(progress: Progress) -> None:
    """Remove the images and files that the lab has built or pulled, and nothing else."""
    with progress.step("Deleting everything that was built") as step:
        nodes.remove_build_leftovers()
        for stamp in (cache() / "stamps").glob("*.json"):  # The stamps also cover other versions of each image.
            made = last_build_result(stamp.stem)
            if "tag" in made and containers.image_id(made["tag"]) == made["image"]:
                step.set_detail(made["tag"])
                shell.run_unchecked(["docker", "image", "rm", "--force", made["tag"]], timeout_s=120)
        shell.run_unchecked(["docker", "image", "prune", "--force", "--filter", f"label={containers.BUILD_STAGE_LABEL}"], timeout_s=600)
        for name in ("stamps", "bin", "jars", "opensearch", "maven", "go"):
            step.set_detail(name)
            _empty_folder(cache() / name)


def _empty_folder(path: Path) -> None:
    """Empty a folder, even Go's read-only module cache, except for the runtime shim that the lab's engine needs."""
    if not path.is_dir():
        return
    shell.run(["chmod", "-R", "u+w", str(path)], timeout_s=300)
    for entry in path.iterdir():
        if entry.name == "boundcaps":
            continue
        shutil.rmtree(entry) if entry.is_dir() else entry.unlink()


def read_build_times_s() -> dict[str, float]:
    """Return the seconds that each part took when it was last built."""
    return {name: entry["took_s"] for name, entry in read_json(cache() / "logs" / "timings.json").items()}
