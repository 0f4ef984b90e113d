"""Serves stand-ins for the official images on loopback, so that pulling can be tested without a network. They are built from the lab's
own images.

`.venv/bin/python -m tests.support.stand_ins` makes them (the lab's images must be built: `lab images build`), serves them until it is
interrupted, and says how to use them. Root is needed, as for the lab.
"""

import contextlib
import hashlib
import json
import os
import re
import shutil
import signal
import socket
import sys
import tempfile
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import requests
from ruamel.yaml import YAML

from lab.adapters import shell
from lab.adapters.clock import SystemClock
from lab.clusters.kind import engine
from lab.core.paths import cache
from lab.core.progress import Progress
from lab.images import containers, golang, nodes, versions
from lab.images.pull import PULLABLE_PARTS
from lab.images.table import Image, image_of_part
from lab.live.console import terminal

RECIPE_FOLDER = Path(__file__).parents[1] / "data" / "official-images"
FACTS: Mapping[str, Any] = YAML(typ="safe").load(
    (RECIPE_FOLDER / "facts.yaml").read_text(encoding="utf-8")
)
"""This holds the known properties of each official image, by name."""
RECIPES = {"kindest-node": "node"}
"""This maps a part to the folder with its Dockerfile, where the names differ. A part without a Dockerfile is used unchanged."""

FOLDER = "look-alikes"
"""This cache folder holds the registry's storage and containerd 2."""
CONTAINERD = ("containerd", "containerd-shim-runc-v2", "ctr")
MANIFEST, INDEX = (
    f"application/vnd.docker.distribution.manifest.{kind}v2+json" for kind in ("", "list.")
)
CONFIG = """\
version: 0.1
log: {{level: error}}
storage: {{filesystem: {{rootdirectory: {folder}}}, delete: {{enabled: true}}}}
http: {{addr: "{address}"}}
"""
REGISTRY_S_MAX = 30.0


def official(image: Image) -> tuple[str, str]:
    """Return the name and tag in the publisher's registry."""
    name, _, tag = str(image.pulled_from).partition("@")[0].rpartition(":")
    return name, tag


@contextlib.contextmanager
def serving(progress: Progress, port: int = 0) -> Iterator[str]:
    """Run the registry and yield its address. The engine must be running and have the lab's images."""
    with socket.socket() as free:
        free.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        free.bind(("127.0.0.1", port))
        address = f"127.0.0.1:{free.getsockname()[1]}"
    place = cache() / FOLDER
    install_registry(progress)
    pid = shell.spawn(registry_command(address), log=place / "registry.log")
    try:
        _await(address)
        _fill(progress, address, place)
        yield address
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGTERM)


def registry_command(address: str) -> list[str]:
    """Write the registry's config, and return the command that serves the cached stand-ins at this address. It needs no engine."""
    place = cache() / FOLDER
    place.mkdir(parents=True, exist_ok=True)
    (place / "registry.yml").write_text(
        CONFIG.format(folder=place / "registry", address=address), encoding="utf-8"
    )
    return ["docker-registry", "serve", str(place / "registry.yml")]


def install_registry(progress: Progress) -> None:
    """Fetch Debian's registry program, unless it is already there."""
    if not shell.which("docker-registry"):
        with progress.step("Installing docker-registry with apt-get"):
            quiet = {"DEBIAN_FRONTEND": "noninteractive"}
            shell.run(
                ["apt-get", "install", "--yes", "--no-install-recommends", "docker-registry"],
                timeout_s=300,
                env=quiet,
            )


def _await(address: str) -> None:
    clock = SystemClock()
    end_s = clock.now_s() + REGISTRY_S_MAX
    while clock.now_s() < end_s:
        with contextlib.suppress(requests.ConnectionError):
            requests.get(f"http://{address}/v2/", timeout=5).raise_for_status()
            return
        clock.sleep(0.2)
    raise TimeoutError(f"no registry at {address} after {REGISTRY_S_MAX:.0f} s")


def _fill(progress: Progress, address: str, place: Path) -> None:
    """Push a stand-in for each official image, built from the engine's current images."""
    for part in sorted(PULLABLE_PARTS):
        image = image_of_part(part)
        recipe = RECIPE_FOLDER / RECIPES.get(part, part)
        digest = hashlib.sha256(
            f"{containers.image_id(image.tag)} {FACTS[official(image)[0]]}".encode()
        )
        for file in sorted(recipe.glob("*")):
            digest.update(file.read_bytes())
        made_from = place / f"{part}.made-from"
        if made_from.exists() and made_from.read_text(encoding="ascii") == digest.hexdigest():
            continue
        name, tag = official(image)
        with progress.step(f"Making a stand-in of {name}:{tag}") as step:
            ours = f"{address}/{name}:{tag}"
            _build(image, recipe, ours, place)
            step.set_detail("pushing it")
            shell.run(["docker", "push", "--quiet", ours], timeout_s=900)
            shell.run(["docker", "image", "rm", ours], timeout_s=60)
            _make_index(f"http://{address}/v2/{name}", tag, FACTS[name]["platforms"])
        made_from.write_text(digest.hexdigest(), encoding="ascii")


def _build(image: Image, recipe: Path, tag: str, place: Path) -> None:
    """Build the image's Dockerfile, extended by the properties in facts.yaml."""
    facts = FACTS[official(image)[0]]
    properties = [
        f"USER {facts['user'].get('name', facts['user']['id'])}",
        f"ENV PATH={facts['path']}",
    ]
    properties += [f"VOLUME {json.dumps(facts['volumes'])}"] if facts["volumes"] else []
    properties += [f"ENTRYPOINT {json.dumps(facts['entrypoint'])}"]
    with tempfile.TemporaryDirectory(dir=place) as room:
        context = Path(room) / "context"
        if recipe.is_dir():
            shutil.copytree(recipe, context)
        else:
            context.mkdir()
            (context / "Dockerfile").write_text(f"FROM {image.tag}\n", encoding="utf-8")
        if image.part == "kindest-node":
            _add_kind_and_containerd(context, place)
        with (context / "Dockerfile").open("a", encoding="utf-8") as dockerfile:
            dockerfile.write("\n".join(properties) + "\n")
        shell.run(
            [
                "docker",
                "build",
                "--quiet",
                "--force-rm",
                "--pull=false",
                "--network",
                "none",
                "--tag",
                tag,
                str(context),
            ],
            timeout_s=900,
            env=containers.CLASSIC_BUILDER,
        )
    if image.part == "kindest-node":
        _name_images(tag)


def _add_kind_and_containerd(context: Path, place: Path) -> None:
    """Collect kind's own files, its storage manifest, and the containerd of its release."""
    if not all((place / program).exists() for program in CONTAINERD):
        module = place / "module"
        shutil.rmtree(module, ignore_errors=True)
        shutil.copytree(RECIPE_FOLDER / "containerd", module)
        packages = [f"github.com/containerd/containerd/v2/cmd/{program}" for program in CONTAINERD]
        build = [str(golang.find_go()), "build", "-ldflags=-s -w", "-o", f"{place}/", *packages]
        shell.run(build, timeout_s=golang.BUILD_TIMEOUT_S, env=golang.go_environment(), cwd=module)
    for program in CONTAINERD:
        os.link(place / program, context / program)
    fetched = [
        str(golang.find_go()),
        "mod",
        "download",
        "-json",
        f"sigs.k8s.io/kind@v{versions.KIND}",
    ]
    kind = Path(json.loads(shell.run(fetched, timeout_s=600, env=golang.go_environment()))["Dir"])
    shutil.copytree(kind / "images" / "base" / "files", context / "kind")
    source = (kind / "pkg" / "build" / "nodeimage" / "const_storage.go").read_text(encoding="utf-8")
    constants = dict(re.findall(r'^const (\w+) = "(.*)"', source, re.MULTILINE))
    manifest = re.sub(
        r"` \+ (\w+) \+ `",
        lambda found: constants[found[1]],
        source.split("const defaultStorageManifest = `")[1],
    )
    (context / "default-storage.yaml").write_text(manifest.split("`")[0], encoding="utf-8")


def _name_images(tag: str) -> None:
    """Name the images as kind's build does: Kubernetes' also by their archive names, and the sandbox image as containerd expects it."""
    with containers.temporary_container(tag) as container:
        sandbox = containers.exec_in_container(
            container,
            ["sed", "-n", 's/.*sandbox_image = "\\(.*\\)"/\\1/p', "/etc/containerd/config.toml"],
        ).strip()
        with nodes.running_containerd(container) as ctr:
            for name in shell.run([*ctr, "list", "--quiet"], timeout_s=60).split():
                if "/kube-" in name:
                    shell.run([*ctr, "tag", name, name.replace(":", "-amd64:")], timeout_s=60)
                if "/pause:" in name and name != sandbox:
                    shell.run([*ctr, "tag", name, sandbox], timeout_s=60)
                    shell.run([*ctr, "remove", name], timeout_s=60)
        nodes.commit_node_image(container, tag)


def _make_index(place: str, tag: str, platforms: list[str]) -> None:
    """Replace the image under a tag with a multi-platform index; the other platforms reuse its layers."""
    found = requests.get(f"{place}/manifests/{tag}", headers={"Accept": MANIFEST}, timeout=60)
    manifest = found.json()
    config = requests.get(f"{place}/blobs/{manifest['config']['digest']}", timeout=60).json()
    listed = []
    for platform in platforms:
        system, machine = platform.split("/")
        blob = json.dumps({**config, "os": system, "architecture": machine}).encode()
        upload = requests.post(f"{place}/blobs/uploads/", timeout=60)
        there = requests.put(
            upload.headers["Location"], params={"digest": _digest(blob)}, data=blob, timeout=60
        )
        there.raise_for_status()
        one = json.dumps(
            {
                **manifest,
                "config": {**manifest["config"], "digest": _digest(blob), "size": len(blob)},
            }
        ).encode()
        _put(f"{place}/manifests/{_digest(one)}", one, MANIFEST)
        listed.append(
            {
                "mediaType": MANIFEST,
                "size": len(one),
                "digest": _digest(one),
                "platform": {"os": system, "architecture": machine},
            }
        )
    _put(
        f"{place}/manifests/{tag}",
        json.dumps({"schemaVersion": 2, "mediaType": INDEX, "manifests": listed}).encode(),
        INDEX,
    )


def _put(url: str, content: bytes, media_type: str) -> None:
    requests.put(
        url, data=content, headers={"Content-Type": media_type}, timeout=60
    ).raise_for_status()


def _digest(content: bytes) -> str:
    return f"sha256:{hashlib.sha256(content).hexdigest()}"


def main() -> None:
    """Serve until interrupted, on the port given as an optional argument."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    shown = terminal()
    engine.ensure_engine(shown)
    with serving(shown, int(sys.argv[1]) if len(sys.argv) > 1 else 5000) as address:
        shown.line(
            f"Look-alikes of the official images are at {address} until this is ended (Ctrl-C). To use them from an empty cache:"
        )
        shown.line(
            f"  lab down; CASCADE_LAB_CACHE=/var/tmp/empty CASCADE_LAB_REGISTRY={address} make cascade"
        )
        with contextlib.suppress(KeyboardInterrupt):
            signal.pause()


if __name__ == "__main__":
    main()
