"""Inspects, builds and removes images and temporary containers with the `docker` command.

The parts that make an image share these functions. Their build result is the image's tag and id
(`describe_image`), so the lab notices when an image was removed or its tag was moved.
"""

import contextlib
import json
import os
import tarfile
import uuid
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from tenacity import retry, retry_if_exception_type, stop_after_attempt

from lab.adapters import shell
from lab.core.errors import LabError, Unavailable
from lab.core.paths import cache
from lab.images.parts import (
    BuildContext,
    BuildFunction,
    BuildResult,
    last_build_result,
    recipe_folder,
)

CLASSIC_BUILDER = {"DOCKER_BUILDKIT": "0"}
"""This variable selects the engine's built-in builder, which needs no extra package and finds base
images in the engine's store."""

BUILD_TIMEOUT_S = 1800.0
"""The largest Dockerfile takes 2 minutes. The rest allows for a slow mirror."""

REMOVE_TRIES = 3
"""The engine waits 10 s for a killed container, and a busy container can take longer."""

TEMPORARY_CONTAINER_LABEL = "cascade-lab.bake=now"
"""A later build finds by this label the temporary containers that a killed one has left."""

COMMITTED_IMAGE_LABEL = "LABEL cascade-lab.bake=done"
"""A commit overwrites that label, or the image and every node made from it would inherit it."""

BUILD_STAGE_LABEL = "cascade-lab.stage"
"""Temporary stages in images/*/Dockerfile have this label. The engine keeps them as a cache."""

PROXY_VARIABLES = ("http_proxy", "https_proxy", "no_proxy", "HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY")


def image_id(tag: str) -> str | None:
    """Return the id of an image in the engine, by tag or id, or None if it does not exist.

    Raises:
        Unavailable: the engine does not answer.
    """
    result = shell.run_unchecked(_inspect_image("{{.Id}}", tag), timeout_s=60)
    if result.code == 0:
        return result.out.strip()
    if "no such image" in result.err.lower():
        return None
    raise Unavailable(f"look for the image {tag}", result.err.strip()[-500:], "docker version")


def image_ids() -> dict[str, str]:
    """Return the id of every tagged image in the engine, by tag, with one call."""
    argv = ["docker", "image", "ls", "--no-trunc", "--format", "{{.Repository}}:{{.Tag}} {{.ID}}"]
    listing = shell.run(argv, timeout_s=60)
    return dict(line.split() for line in listing.splitlines())


def image_architecture(tag: str) -> str | None:
    """Return the architecture of an image in the engine, or None if there is no such image."""
    result = shell.run_unchecked(_inspect_image("{{.Architecture}}", "--", tag), timeout_s=60)
    return result.out.strip() if result.code == 0 else None


def read_image_labels(tag: str) -> dict[str, str]:
    """Return the labels of an image, which the engine must have."""
    output = shell.run(_inspect_image("{{json .Config.Labels}}", tag), timeout_s=60)
    return json.loads(output) or {}


def _inspect_image(template: str, *arguments: str) -> list[str]:
    return ["docker", "image", "inspect", "--format", template, *arguments]


def describe_image(tag: str) -> BuildResult:
    """Return the build result of a part that has made this image."""
    return {"tag": tag, "image": image_id(tag)}


def is_image_present(result: BuildResult) -> bool:
    """Return whether the engine still has a result's image. A moved or removed tag is restored."""
    tag = result["tag"]
    recorded_id = result["image"]
    if image_id(tag) == recorded_id:
        return True

    if image_id(recorded_id) != recorded_id:
        return False
    shell.run(["docker", "tag", recorded_id, tag], timeout_s=60)
    return True


def build_image(
    context: BuildContext,
    recipe: str,
    tag: str,
    extra_files: Mapping[str, Path],
    labels: Mapping[str, str] | None = None,
) -> BuildResult:
    """Build images/RECIPE/Dockerfile, without changing the checkout.

    `extra_files` are further files or folders for Docker's build context, by their name there.
    """
    context.step.set_detail(f"docker build, log {context.log}")

    argv = ["docker", "build", "--network", "host", "--force-rm", "--pull=false", "--tag", tag]
    for name, value in (labels or {}).items():
        argv += ["--label", f"{name}={value}"]
    for name in PROXY_VARIABLES:
        if name in os.environ:
            argv += ["--build-arg", name]
    argv.append("-")  # The build context comes from standard input.

    with temporary_tar_path(f"context-{recipe}") as tar:
        _pack_build_context(tar, recipe_folder(recipe), extra_files)
        shell.run(argv, timeout_s=BUILD_TIMEOUT_S, log=context.log, env=CLASSIC_BUILDER, stdin=tar)
    return describe_image(tag)


def _pack_build_context(tar_path: Path, folder: Path, extra_files: Mapping[str, Path]) -> None:
    with tarfile.open(tar_path, "w") as tar:
        for entry in sorted(folder.iterdir()):
            tar.add(entry, entry.name, filter=_normalize_member)

        # A link is packed as its target, which the context would otherwise lack. Fedora's
        # certificate bundle is such a link.
        for name, source in sorted(extra_files.items()):
            tar.add(source.resolve(), name, filter=_normalize_member)


def _normalize_member(member: tarfile.TarInfo) -> tarfile.TarInfo | None:
    """Give a file a fixed owner, time and mode, so that the builder can use its cache."""
    if "__pycache__" in member.name:
        return None

    member.uid = member.gid = member.mtime = 0
    member.uname = member.gname = ""
    is_executable = member.isdir() or member.mode & 0o111
    member.mode = 0o755 if is_executable else 0o644
    return member


@contextlib.contextmanager
def temporary_tar_path(name: str) -> Iterator[Path]:
    """Yield an unused path for a tar file, and remove the file afterwards."""
    path = cache() / "work" / f"{name}-{uuid.uuid4().hex[:8]}.tar"
    path.parent.mkdir(parents=True, exist_ok=True)
    try:
        yield path
    finally:
        path.unlink(missing_ok=True)


def removing_old_image(stamp: str, make: BuildFunction) -> BuildFunction:
    """Wrap a part's `make`, so that it also removes the image that the part made before."""

    def make_and_remove_old(context: BuildContext) -> BuildResult:
        old_result = last_build_result(stamp)
        new_result = make(context)
        if old_result and old_result["image"] != new_result["image"]:
            _remove_unused_image(old_result["image"])
        return new_result

    return make_and_remove_old


def _remove_unused_image(image: str) -> None:
    """Remove an image unless it has a tag. The engine itself keeps one that a container uses."""
    tag_count = shell.run_unchecked(_inspect_image("{{len .RepoTags}}", image), timeout_s=60).out
    if tag_count.strip() == "0":
        shell.run_unchecked(["docker", "image", "rm", image], timeout_s=120)


def remove_build_stages() -> None:
    """Remove the temporary stages of the lab's Dockerfiles from the engine."""
    argv = ["docker", "image", "prune", "--force", "--filter", f"label={BUILD_STAGE_LABEL}"]
    shell.run_unchecked(argv, timeout_s=600)


@contextlib.contextmanager
def temporary_container(image: str) -> Iterator[str]:
    """Start an idle container without a network, yield its name, and remove it afterwards."""
    name = f"cascade-lab-bake-{uuid.uuid4().hex[:8]}"
    argv = ["docker", "run", "--detach", "--name", name, "--label", TEMPORARY_CONTAINER_LABEL]
    argv += ["--network", "none", "--entrypoint", "sleep", image, "infinity"]
    try:
        shell.run(argv, timeout_s=300)
        yield name
    finally:
        remove_container(name)


def exec_in_container(name: str, command: Sequence[str]) -> str:
    """Run a command in a container, and return its output."""
    return shell.run(["docker", "exec", name, *command], timeout_s=120)


@retry(retry=retry_if_exception_type(LabError), stop=stop_after_attempt(REMOVE_TRIES), reraise=True)
def remove_container(name: str) -> None:
    """Remove a container and its volumes, if it exists.

    Raises:
        LabError: the container is left after `REMOVE_TRIES`; the message has the engine's answer.
    """
    argv = ["docker", "container", "inspect", "--format", "{{.Id}}", name]
    result = shell.run_unchecked(argv, timeout_s=60)
    if result.code != 0 and "no such container" in result.err.lower():
        return
    shell.run(["docker", "rm", "--force", "--volumes", name], timeout_s=120)
