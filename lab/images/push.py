"""Pushes images to the user's registry, from which an existing cluster pulls them.

The digest of each pushed image is recorded in the lab's cache, so that the cluster runs exactly
what was pushed. The file has the form `{REGISTRY: {TAG: PushedImage}}`, and its last registry is
the one that was used last.
"""

import json
import re
from collections.abc import Sequence
from dataclasses import asdict, dataclass
from typing import Any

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

SHORT_DIGEST_LENGTH = len("sha256:") + 12
DIGEST_IN_OUTPUT = re.compile(r"digest: (sha256:[0-9a-f]{64})")
NO_REPOSITORY_ERROR = re.compile(
    r"name[ _]unknown|repository .*(does not exist|not found)", re.IGNORECASE
)
ECR_HOST = re.compile(
    r"\d+[.]dkr[.]ecr(?:-fips)?[.](?P<region>[a-z0-9-]+)[.]amazonaws[.]com(?:[.]cn)?"
)


@dataclass(frozen=True, slots=True)
class PushedImage:
    """Holds a pushed image's id in the engine, its digest in the registry, and its architecture."""

    image: str
    digest: str
    architecture: str


def last_registry() -> str | None:
    """Return the registry that this machine pushed to last, if any."""
    registries = list(_read_records())
    return registries[-1] if registries else None


def pushed_images(registry: str) -> dict[str, PushedImage]:
    """Return the images that this machine has pushed to the registry, by tag."""
    fields_by_tag = _read_records().get(registry, {})
    return {tag: PushedImage(**fields) for tag, fields in fields_by_tag.items()}


def outdated_tags(registry: str, tags: Sequence[str]) -> list[str]:
    """Return those tags whose current image in the engine has not been pushed to the registry."""
    pushed_ids = {tag: pushed.image for tag, pushed in pushed_images(registry).items()}

    outdated = []
    for tag in tags:
        local_id = containers.image_id(tag)
        if local_id and local_id != pushed_ids.get(tag):
            outdated.append(tag)
    return outdated


def push_tags(progress: Progress, registry: str, tags: Sequence[str]) -> None:
    """Push images from the engine to the registry, and record each as soon as it is there.

    Raises:
        Refused: the registry requires a login, or does not create repositories on a push.
        Unavailable: the registry did not accept an image.
    """
    remote_names = [name_in_registry(registry, tag) for tag in tags]
    for index, tag in enumerate(tags):
        with progress.step(f"Pushing {remote_names[index]}") as step:
            result = _push_as(tag, remote_names[index])
            match = DIGEST_IN_OUTPUT.search(result.out)
            if result.code != 0 or not match:
                raise _push_error(result.err.strip()[-300:], remote_names[index:])

            digest = match[1]
            step.set_detail(digest[:SHORT_DIGEST_LENGTH])
        _record_push(registry, tag, digest)


def _push_as(tag: str, remote_name: str) -> shell.ExitResult:
    """Push an image under another name, which the engine has only during the push."""
    shell.run(["docker", "tag", tag, remote_name], timeout_s=60)
    try:
        return shell.run_unchecked(["docker", "push", remote_name], timeout_s=PUSH_TIMEOUT_S)
    finally:
        shell.run_unchecked(["docker", "image", "rm", remote_name], timeout_s=60)


def _read_records() -> dict[str, Any]:
    return read_json(cache() / PUSHED_IMAGES_FILE)


def _record_push(registry: str, tag: str, digest: str) -> None:
    records = _read_records()
    pushed = PushedImage(containers.image_id(tag) or "", digest, target.engine_architecture())

    # Taking the registry out and adding it again moves it to the end, for `last_registry`.
    earlier_pushes = records.pop(registry, {})
    records[registry] = {**earlier_pushes, tag: asdict(pushed)}
    write_atomically(cache() / PUSHED_IMAGES_FILE, json.dumps(records, indent=1))


def _push_error(cause: str, unpushed_names: Sequence[str]) -> LabError:
    """Return the error for the first of the unpushed images, with advice that covers them all."""
    tried = f"push {unpushed_names[0]}"
    host, _, _ = unpushed_names[0].partition("/")

    if needs_login(cause) or "denied" in cause:
        return Refused(tried, cause, f"docker login {host}, then run it again")
    if NO_REPOSITORY_ERROR.search(cause):
        return Refused(tried, cause, _advice_to_create_repositories(host, unpushed_names))
    return Unavailable(tried, cause, f"check that this machine reaches {host}, then run it again")


def _advice_to_create_repositories(host: str, names: Sequence[str]) -> str:
    # Each name has the form HOST/REPOSITORY:TAG.
    repositories = [name.removeprefix(f"{host}/").rpartition(":")[0] for name in names]
    listed = " ".join(dict.fromkeys(repositories))

    if ecr := ECR_HOST.fullmatch(host):
        create = f'aws ecr create-repository --region {ecr["region"]} --repository-name "$name"'
        loop = f"for name in {listed}; do {create}; done"
        return f"create the repositories, then run it again: {loop}"
    return f"create these repositories on {host}, then run it again: {listed}"
