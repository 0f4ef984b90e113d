"""Pushes images to the user's registry, and remembers their digests, so that a cluster runs exactly what was pushed."""

import json
import re
from collections.abc import Mapping
from dataclasses import asdict, dataclass

from lab.adapters import shell
from lab.adapters.registry import wants_login
from lab.core.errors import Refused, Unavailable
from lab.core.files import write_whole
from lab.core.paths import cache
from lab.core.progress import Progress
from lab.images import containers, target
from lab.images.parts import read_json

KEPT = "pushed.json"
PUSH_S_MAX = 1800.0
"""Chosen: the largest image has 200 MB; that takes 13 minutes at 2 Mbit/s."""
REGISTRY = re.compile(r"(?!-)(?:localhost|[\w-]+(?:[.][\w-]+)+|[\w-]+(?=:))(?::\d+)?(?:/[a-z0-9][a-z0-9._-]*)*")
"""Docker takes the first part for a host only if it has a dot or a port, or is localhost; anything else would go to Docker Hub."""


@dataclass(frozen=True, slots=True)
class Pushed:
    """An image in the registry: its id in the engine, its digest there, and its architecture."""

    image: str
    digest: str
    architecture: str


def checked(registry: str) -> str:
    """The registry without a slash at its end.

    Raises:
        Refused: it is not HOST[:PORT][/PATH].
    """
    if not REGISTRY.fullmatch(registry.rstrip("/")):
        raise Refused(
            f"use the registry {registry}", "it is not HOST[:PORT][/PATH]", "write it without https://, such as registry.example/team"
        )
    return registry.rstrip("/")


def last_registry() -> str:
    """Where this machine has pushed last, or ""."""
    return next(reversed(read_json(cache() / KEPT)), "")


def pushed(registry: str) -> dict[str, Pushed]:
    """What this machine has pushed there, by tag."""
    return {tag: Pushed(**fields) for tag, fields in read_json(cache() / KEPT).get(registry, {}).items()}


def present(tags: list[str]) -> list[str]:
    """Those of these images that the engine has."""
    return list(filter(containers.image_id, tags))


def changed(registry: str, tags: list[str]) -> list[str]:
    """Those of these images that the engine has, and that were not pushed there as they are now."""
    before = pushed(registry)
    return [tag for tag in tags if (image := containers.image_id(tag)) and (tag not in before or before[tag].image != image)]


def push(progress: Progress, registry: str, names: Mapping[str, str]) -> None:
    """Push images of the engine; `names` has the name in the registry for each tag.

    Raises:
        Refused: the registry wants a login.
        Unavailable: it does not take an image.
    """
    for tag, name in names.items():
        with progress.step(f"Pushing {name}"):
            one = Pushed(containers.image_id(tag) or "", _push(tag, name), target.architecture())
        kept = read_json(cache() / KEPT)
        kept[registry] = {**kept.pop(registry, {}), tag: asdict(one)}
        write_whole(cache() / KEPT, json.dumps(kept, indent=1))


def _push(tag: str, name: str) -> str:
    """Returns the digest."""
    shell.run(["docker", "tag", tag, name], timeout_s=60)
    try:
        ran = shell.attempt(["docker", "push", name], timeout_s=PUSH_S_MAX)
    finally:
        shell.attempt(["docker", "image", "rm", name], timeout_s=60)
    if not ran.code and (digest := re.search(r"digest: (sha256:[0-9a-f]{64})", ran.out)):
        return digest[1]
    why, host = ran.err.strip()[-300:], name.partition("/")[0]
    if wants_login(why) or "denied" in why:
        raise Refused(f"push {name}", why, f"docker login {host}, then run it again")
    raise Unavailable(f"push {name}", why, f"check that this machine reaches {host}, then run it again")
