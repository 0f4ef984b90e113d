"""Lists, builds, tags, pulls and commits images with the `docker` command."""

import contextlib
import json
import os
import tarfile
import uuid
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from tenacity import retry, retry_if_exception_type, stop_after_attempt

from lab.adapters import shell
from lab.core.errors import LabError, Unavailable
from lab.core.paths import cache, project
from lab.images.parts import BuildContext, BuildFunction, last_build_result

CLASSIC_BUILDER = {"DOCKER_BUILDKIT": "0"}
"""This selects the engine's built-in builder, which needs no extra package and finds base images in the engine's store."""

BUILD_TIMEOUT_S = 1800.0
"""The largest Dockerfile takes 2 minutes; the rest allows for a slow mirror."""

REMOVE_TRIES = 3
"""The engine waits 10 s for a killed container, and a busy container can take longer."""

TEMPORARY_CONTAINER_LABEL = "cascade-lab.bake=now"
"""Temporary containers carry this label."""
COMMITTED_IMAGE_LABEL = "LABEL cascade-lab.bake=done"
"""A commit overwrites the label, because the image and every node made from it would otherwise inherit it."""

BUILD_STAGE_LABEL = "cascade-lab.stage"
"""Temporary stages in images/*/Dockerfile carry this label; the engine keeps them as a build cache."""

PROXY_VARIABLES = ("http_proxy", "https_proxy", "no_proxy", "HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY")


def image_id(tag: str) -> str | None:
    """Return the id of an image in the engine, by tag or id, or None if it does not exist."""
    ran = shell.run_unchecked(["docker", "image", "inspect", "--format", "{{.Id}}", tag], timeout_s=60)
    if ran.code == 0:
        return ran.out.strip()
    if "no such image" in ran.err.lower():
        return None
    raise Unavailable(f"look for the image {tag}", ran.err.strip()[-500:], "docker version")


def image_architecture(tag: str) -> str | None:
    """Return the architecture of an image in the engine, or None if there is no such image."""
    ran = shell.run_unchecked(["docker", "image", "inspect", "--format", "{{.Architecture}}", "--", tag], timeout_s=60)
    return ran.out.strip() if ran.code == 0 else None


def image_ids() -> dict[str, str]:
    """Return the id of every tagged image in the engine, with one call."""
    listed = shell.run(["docker", "image", "ls", "--no-trunc", "--format", "{{.Repository}}:{{.Tag}} {{.ID}}"], timeout_s=60)
    return dict(line.split() for line in listed.splitlines())


def is_image_present(made: Mapping[str, Any]) -> bool:
    """Return whether the engine still has the stamp's image, and restore its tag if that was moved or removed."""
    here = image_id(made["tag"])
    if here != made["image"] and image_id(made["image"]) == made["image"]:
        shell.run(["docker", "tag", made["image"], made["tag"]], timeout_s=60)
        return True
    return bool(here == made["image"])


def image_stamp(tag: str) -> dict[str, Any]:
    """Return the stamp of a part that builds an image."""
    return {"tag": tag, "image": image_id(tag)}


def build_image(
    context: BuildContext, recipe: str, tag: str, extra: Mapping[str, Path], image_labels: Mapping[str, str] | None = None
) -> dict[str, Any]:
    """Build images/RECIPE/Dockerfile with additional files in its context.

    Args:
        context: shows progress and takes the output.
        recipe: folder below images/.
        tag: tag of the new image.
        extra: additional files or folders for the build context, by their name there. The checkout is not changed.
        image_labels: labels for the image.
    """
    context.step.set_detail(f"docker build, log {context.log}")
    argv = ["docker", "build", "--network", "host", "--force-rm", "--pull=false", "--tag", tag]
    for name, text in (image_labels or {}).items():
        argv += ["--label", f"{name}={text}"]
    for name in PROXY_VARIABLES:
        argv += ["--build-arg", name] if name in os.environ else []
    with temporary_tar_path(f"context-{recipe}") as context_tar:
        _pack_build_context(context_tar, project() / "images" / recipe, extra)
        shell.run([*argv, "-"], timeout_s=BUILD_TIMEOUT_S, log=context.log, env=CLASSIC_BUILDER, stdin=context_tar)
    return image_stamp(tag)


def removing_old_image(stamp: str, make: BuildFunction) -> BuildFunction:
    """Wrap `make` so that it removes the image that this part built before."""

    def replace(context: BuildContext) -> dict[str, Any]:
        before = last_build_result(stamp)
        made = make(context)
        if before and before["image"] != made["image"]:
            remove_unused_image(before["image"])
        return made

    return replace


def remove_unused_image(image: str) -> None:
    """Remove an image of the lab, unless it has a tag or a container uses it."""
    named = shell.run_unchecked(["docker", "image", "inspect", "--format", "{{len .RepoTags}}", image], timeout_s=60)
    if named.out.strip() == "0":
        shell.run_unchecked(["docker", "image", "rm", image], timeout_s=120)


@contextlib.contextmanager
def temporary_tar_path(name: str) -> Iterator[Path]:
    """Yield a path for a tar file, and remove the file on exit."""
    path = cache() / "work" / f"{name}-{uuid.uuid4().hex[:8]}.tar"
    path.parent.mkdir(parents=True, exist_ok=True)
    try:
        yield path
    finally:
        path.unlink(missing_ok=True)


def _pack_build_context(path: Path, folder: Path, extra: Mapping[str, Path]) -> None:
    """Pack a folder and the extra files with fixed owners and times, so that the builder can use its cache.

    An extra file that is a link is packed as its target, which the context would lack. Fedora's certificate bundle is such a link.
    """

    def normalize(member: tarfile.TarInfo) -> tarfile.TarInfo | None:
        if "__pycache__" in member.name:
            return None
        member.uid = member.gid = member.mtime = 0
        member.uname = member.gname = ""
        member.mode = 0o755 if member.isdir() or member.mode & 0o111 else 0o644
        return member

    with tarfile.open(path, "w") as tar:
        for entry in sorted(folder.iterdir()):
            tar.add(entry, entry.name, filter=normalize)
        for name, source in sorted(extra.items()):
            tar.add(source.resolve(), name, filter=normalize)


@contextlib.contextmanager
def temporary_container(image: str) -> Iterator[str]:
    """Run an idle temporary container and yield its name; remove it and its volumes on exit."""
    name = f"cascade-lab-bake-{uuid.uuid4().hex[:8]}"
    argv = [
        "docker",
        "run",
        "--detach",
        "--name",
        name,
        "--label",
        TEMPORARY_CONTAINER_LABEL,
        "--network",
        "none",
        "--entrypoint",
        "sleep",
        image,
        "infinity",
    ]
    try:
        shell.run(argv, timeout_s=300)
        yield name
    finally:
        remove_container(name)


@retry(retry=retry_if_exception_type(LabError), stop=stop_after_attempt(REMOVE_TRIES), reraise=True)
def remove_container(name: str) -> None:
    """Remove a container and its volumes, if it exists.

    Raises:
        LabError: it still exists after `REMOVE_TRIES`; the message has the engine's answer.
    """
    inspected = shell.run_unchecked(["docker", "container", "inspect", "--format", "{{.Id}}", name], timeout_s=60)
    if inspected.code != 0 and "no such container" in inspected.err.lower():
        return
    shell.run(["docker", "rm", "--force", "--volumes", name], timeout_s=120)


def exec_in_container(name: str, command: Sequence[str]) -> str:
    """Run a command in a container and return its output."""
    return shell.run(["docker", "exec", name, *command], timeout_s=120)


def read_image_labels(tag: str) -> dict[str, str]:
    """Return an image's labels."""
    output = shell.run(["docker", "image", "inspect", "--format", "{{json .Config.Labels}}", tag], timeout_s=60)
    return json.loads(output) or {}
