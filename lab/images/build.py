"""Every image as a part that is built from package registries or pulled, with the time it takes on 2 cores."""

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
from lab.experiments.shipper import DEFAULT_SHIPPER, RSYSLOG, Shipper
from lab.experiments.vault import DEFAULT_STORAGE, Storage
from lab.images import containers, golang, linked, nodes, programs, pull, versions
from lab.images.debian import debian
from lab.images.docker_node import node_dockerd
from lab.images.jars import jars
from lab.images.parts import Bench, Make, Part, files_present, last_made, read_json
from lab.images.schedule import Made, make_all
from lab.images.table import IMAGES, by_part

CA_BUNDLES = ("/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt")
"""The host's trusted certificates on Debian and Red Hat."""

NODE_SETTINGS = (*nodes.UNUSED, nodes.QUIET, nodes.UNHOOKED)

PLAIN = {"haproxy": 20, "python": 30, "node-agent": 5, "rsyslog": 20}
"""Images that need nothing but their folder below images/, and the seconds that each takes."""


def build_all(progress: Progress, *, from_scratch: bool = False) -> Made:
    """Build all missing images. The container engine must be running (lab.clusters.kind.engine.ensure).

    Args:
        progress: shows one step per part, two at a time, from two threads.
        from_scratch: first delete all stamps, programs, caches and images of the lab.

    Raises:
        Refused: a build tool is missing and the lab cannot install it.
        LabError: a part failed; the message names its log. Finished parts are kept.
    """
    golang.prepare(progress)
    if from_scratch:
        clean(progress)
    return build_few(progress, parts())


def parts(pulled: Collection[str] = (), registry: str = "") -> list[Part]:
    """Every part that `lab up` needs.

    Args:
        pulled: parts whose images are pulled; their build dependencies are skipped.
        registry: HOST:PORT of a registry to use instead of the engine's default.
    """
    running = [image.part for image in IMAGES if image.on != "build"]
    kubectl = [pull.kubectl()] if "kindest-node" in pulled else []
    return [*_with_needs(["go-kind", *running], pulled, registry), *kubectl]


def parts_on_request(
    progress: Progress,
    consul: str = versions.CONSUL,
    vault: Storage = DEFAULT_STORAGE,
    shipper: Shipper = DEFAULT_SHIPPER,
    runtime: NodeRuntime = CONTAINERD,
) -> list[Part]:
    """All parts for these images, for a first build; none for images of the default set.

    `progress` shows the download of a Go toolchain, if one is needed.
    """
    wanted = {
        versions.CONSUL_RECIPES[consul]: consul != versions.CONSUL,
        versions.VAULT_RAFT_RECIPE: vault != DEFAULT_STORAGE,
        runtime.part: runtime != CONTAINERD,
    }
    if any(wanted.values()):
        golang.prepare(progress)
    wanted["rsyslog"] = shipper in RSYSLOG
    return _with_needs([name for name in wanted if wanted[name]], pull.pulled())


def parts_for_a_team() -> list[Part]:
    """All parts for the images that only a team's cluster needs."""
    return _with_needs(["locust"], pull.pulled())


def build_few(progress: Progress, wanted: Sequence[Part]) -> Made:
    """Build those of these parts that are missing, such as the result of `parts_on_request`.

    Raises:
        Refused: a build tool is missing and the lab cannot install it.
        LabError: a part failed; the message names its log.
    """
    return make_all(wanted, progress, SystemClock(), nodes.clean_work)


def _with_needs(names: Sequence[str], pulled: Collection[str], registry: str = "") -> list[Part]:
    """These parts, each after those that it is made from."""
    needed: dict[str, Part] = {}
    for name in names:
        part = pull.part(by_part(name), registry) if name in pulled else _built(name)
        needed |= {need.name: need for need in _with_needs(part.needs, pulled, registry)}
        needed[name] = part
    return list(needed.values())


def _built(name: str) -> Part:
    """A part as it is built from package registries."""
    if name.startswith("go-"):
        return programs.part(name)
    if name == DOCKERD.part:
        return _node_dockerd()
    vaults = ("vault", versions.VAULT_RAFT_RECIPE)
    consuls = versions.CONSUL_RECIPES.values()
    table = (
        Part("jars", jars, files_present, files=_recipe("kafka", "pom.xml", "jars.lock"), expect_s=30, tools=("mvn",)),
        replace(_image("debian", debian, 60), tools=("debootstrap",)),
        _image("node-base", nodes.node_base, 60, _recipe("node-base")),
        _image("kindest-node", nodes.kindest_node, 60, _recipe("kube-proxy"), (nodes.LOOSEN, nodes.QUIET)),
        _image("node-core", partial(nodes.bake, "node-core"), 25, _recipe("node-core"), NODE_SETTINGS),
        _image("node-app", partial(nodes.bake, "node-app"), 20, settings=NODE_SETTINGS),
        *(_image(part, partial(_with_pip, part), 20, _recipe(part)) for part in ("workload", "locust")),
        _from_dockerfile("kafka", 60, {"libs": cache() / "jars"}, "Dockerfile"),
        _from_dockerfile("consul-template", 3, {"consul-template": golang.binary("consul-template")}, "Dockerfile"),
        _from_dockerfile(DOCKERD_FLUENTD.part, 5, {"fluentd-collector": golang.binary("fluentd-collector")}),
        *(_from_dockerfile(vault, 3, {"vault": golang.binary(vault)}, "Dockerfile") for vault in vaults),
        *(_from_dockerfile(part, expect_s, {}) for part, expect_s in PLAIN.items()),
        *(_image(consul, partial(_consul, consul), 3, _recipe("consul", "Dockerfile"), (linked.LABEL,)) for consul in consuls),
    )
    return next(part for part in table if part.name == name)


def _node_dockerd() -> Part:
    """Built from the current app node image, and again whenever that changes."""
    base = by_part("node-app").tag
    made_from = containers.image_id(base)
    if made_from is None:
        raise Refused(f"make {by_part(DOCKERD.part).tag}", f"it is made from {base}, which is not here", "lab images ensure")
    return _image(DOCKERD.part, node_dockerd, 60, _recipe(DOCKERD.part), (made_from,))


def _image(part: str, make: Make, expect_s: float, files: tuple[Path, ...] = (), settings: tuple[str, ...] = ()) -> Part:
    image = by_part(part)
    made = containers.replacing(image.stamp, make)
    return Part(part, made, containers.present, image.needs, files, (image.tag, *settings), expect_s, stamp=image.stamp)


def _from_dockerfile(part: str, expect_s: float, extra: Mapping[str, Path], *files: str) -> Part:
    """An image from its folder below images/, which all its versions share, and from the `extra` files."""
    image = by_part(part)
    recipe = image.name or part
    return _image(part, lambda bench: containers.build(bench, recipe, image.tag, extra), expect_s, _recipe(recipe, *files))


def _consul(part: str, bench: Bench) -> dict[str, Any]:
    """Its label lists the linked Go modules, for the history of a run."""
    program = golang.binary(part)
    return containers.build(bench, "consul", by_part(part).tag, {"consul": program}, linked.label(program))


def _recipe(name: str, *files: str) -> tuple[Path, ...]:
    """The files of images/NAME whose change causes a new build; all, unless some are named."""
    folder = project() / "images" / name
    return tuple(folder / file for file in files) if files else (folder,)


def _with_pip(part: str, bench: Bench) -> dict[str, Any]:
    """Runs pip with the host's certificates, as a proxy may intercept TLS. They are only in a temporary build stage."""
    places = (os.environ.get("PIP_CERT", ""), os.environ.get("SSL_CERT_FILE", ""), *CA_BUNDLES)
    bundle = next((Path(place) for place in places if place and Path(place).is_file()), None)
    return containers.build(bench, part, by_part(part).tag, {"host-ca.crt": bundle} if bundle else {})


def clean(progress: Progress) -> None:
    """Remove the images and files that the lab has built or pulled, and nothing else."""
    with progress.step("Deleting everything that was built") as step:
        nodes.clean_work()
        for stamp in (cache() / "stamps").glob("*.json"):  # includes images of earlier versions of the lab
            made = last_made(stamp.stem)
            if "tag" in made and containers.image_id(made["tag"]) == made["image"]:
                step.say(made["tag"])
                shell.attempt(["docker", "image", "rm", "--force", made["tag"]], timeout_s=120)
        shell.attempt(["docker", "image", "prune", "--force", "--filter", f"label={containers.STAGE}"], timeout_s=600)
        for name in ("stamps", "bin", "jars", "maven", "go"):
            step.say(name)
            _remove(cache() / name)


def _remove(place: Path) -> None:
    """Remove a folder, also Go's read-only module cache. Keeps the shim that the lab's engine needs."""
    if not place.is_dir():
        return
    shell.run(["chmod", "-R", "u+w", str(place)], timeout_s=300)
    for leaf in place.iterdir():
        if leaf.name == "boundcaps":
            continue
        shutil.rmtree(leaf) if leaf.is_dir() else leaf.unlink()


def timings() -> dict[str, float]:
    """Seconds that each part took when it was last built."""
    return {name: entry["took_s"] for name, entry in read_json(cache() / "logs" / "timings.json").items()}
