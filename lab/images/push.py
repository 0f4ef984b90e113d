"""Pushes images to the user's registry, and records their digests, so that a cluster runs exactly what was pushed."""

import json
import re
from collections.abc import Sequence
from dataclasses import asdict, dataclass

from lab.adapters import shell
from lab.adapters.registry import needs_login
from lab.core.errors import LabError, Refused, Unavailable
from lab.core.files import write_atomically
from lab.core.image_names import name_in_registry
from lab.core.paths import cache
from lab.core.progress import Progress
from lab.images import containers, target
from lab.images.parts import read_json

PUSHED_IMAGES_FILE = "pushed.json"
PUSH_TIMEOUT_S = 1800.0
"""The largest image has 200 MB, which takes 13 minutes at 2 Mbit/s."""
NO_REPOSITORY_ERROR = re.compile(r"name[ _]unknown|repository .*(does not exist|not found)", re.IGNORECASE)
ECR_HOST = re.compile(r"\d+[.]dkr[.]ecr(?:-fips)?[.](?P<region>[a-z0-9-]+)[.]amazonaws[.]com(?:[.]cn)?")


@dataclass(frozen=True, slots=True)
class PushedImage:
    """Holds the id of a pushed image in the local engine, its digest in the registry, and its architecture."""

    image: str
    digest: str
    architecture: str


def last_registry() -> str | None:
    """Return the registry that this machine pushed to last, if any."""
    return next(reversed(read_json(cache() / PUSHED_IMAGES_FILE)), None)


def pushed_images(registry: str) -> dict[str, PushedImage]:
    """Return the images that this machine has pushed to the registry, by tag."""
    return {tag: PushedImage(**fields) for tag, fields in read_json(cache() / PUSHED_IMAGES_FILE).get(registry, {}).items()}


def outdated_tags(registry: str, tags: Sequence[str]) -> list[str]:
    """Return the tags that the local engine has, and whose current image was not pushed to the registry."""
    pushed = pushed_images(registry)
    return [tag for tag in tags if (image := containers.image_id(tag)) and (tag not in pushed or pushed[tag].image != image)]


def push_tags(progress: Progress, registry: str, tags: Sequence[str]) -> None:
    """Push images from the local engine to the registry.

    Raises:
        Refused: the registry requires a login, or does not create repositories on a push.
        Unavailable: the registry did not accept an image.
    """
    names = [name_in_registry(registry, tag) for tag in tags]
    for index, (tag, name) in enumerate(zip(tags, names, strict=True)):
        with progress.step(f"Pushing {name}") as step:
            result = _docker_push(tag, name)
            if result.code or not (digest := re.search(r"digest: (sha256:[0-9a-f]{64})", result.out)):
                raise _push_error(result.err.strip()[-300:], names[index:])
            step.set_detail(digest[1][: len("sha256:") + 12])
        records = read_json(cache() / PUSHED_IMAGES_FILE)
        pushed = PushedImage(containers.image_id(tag) or "", digest[1], target.engine_architecture())
        records[registry] = {**records.pop(registry, {}), tag: asdict(pushed)}
        write_atomically(cache() / PUSHED_IMAGES_FILE, json.dumps(records, indent=1))


def _docker_push(tag: str, name: str) -> shell.ExitResult:
    shell.run(["docker", "tag", tag, name], timeout_s=60)
    try:
        return shell.run_unchecked(["docker", "push", name], timeout_s=PUSH_TIMEOUT_S)
    finally:
        shell.run_unchecked(["docker", "image", "rm", name], timeout_s=60)


def _push_error(cause: str, remaining: Sequence[str]) -> LabError:
    """Return the error for a failed push of the first of the `remaining` images."""
    tried, host = f"push {remaining[0]}", remaining[0].partition("/")[0]
    if needs_login(cause) or "denied" in cause:
        return Refused(tried, cause, f"docker login {host}, then run it again")
    if not NO_REPOSITORY_ERROR.search(cause):
        return Unavailable(tried, cause, f"check that this machine reaches {host}, then run it again")
    repositories = " ".join(dict.fromkeys(name.partition("/")[2].rpartition(":")[0] for name in remaining))
    if ecr := ECR_HOST.fullmatch(host):
        create = f'aws ecr create-repository --region {ecr["region"]} --repository-name "$name"'
        return Refused(tried, cause, f"create the repositories, then run it again: for name in {repositories}; do {create}; done")
    return Refused(tried, cause, f"create these repositories on {host}, then run it again: {repositories}")
