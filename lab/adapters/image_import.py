"""Recognizes an image that `docker save` has exported without all of its layers.

The lab copies images from Docker into containerd. With Docker's containerd image store, such a copy
can lack a layer. containerd then names only a digest, or reports nothing at all, so this module
adds the cause and a remedy.
"""

import contextlib
import os
import re
import sys
from collections.abc import Iterator, Sequence

from lab.adapters import shell
from lab.core.errors import Command, LabError, Unavailable

MISSING_LAYER_ERROR = (
    "Docker's containerd image store did not download a layer that another image had unpacked, "
    "so `docker save` lacks it"
)
_MISSING_DIGEST_PATTERN = re.compile(r"content digest (\S+): not found")


@contextlib.contextmanager
def explain_missing_layer(tried: str) -> Iterator[None]:
    """Replace the error of an import that fails for a missing layer. Other errors pass unchanged.

    Raises:
        Unavailable: a layer is missing.
    """
    try:
        yield
    except LabError as error:
        match = _MISSING_DIGEST_PATTERN.search(error.cause)
        if not match:
            raise
        raise Unavailable(tried, f"{MISSING_LAYER_ERROR}: {match[1]}", _remedy()) from error


def require_complete(ctr_images: Sequence[str], names: Sequence[str], tried: str) -> None:
    """Check that containerd has the config and all layers of these images.

    An import with `--no-unpack` succeeds without them.

    Args:
        ctr_images: the command `ctr images`, with its options.
        names: the images' full names.
        tried: what the error says that the lab could not do.

    Raises:
        Unavailable: an image is incomplete.
        LabError: ctr does not list an image.
    """
    # The exit code says nothing: ctr also looks for unpacked layers, which fails in an image build.
    result = shell.run_unchecked([*ctr_images, "check"], timeout_s=60)
    statuses = _parse_statuses(result.out)

    unlisted = [name for name in names if name not in statuses]
    if unlisted:
        cause = f"containerd does not list {', '.join(unlisted)}. {result.err}"
        raise LabError(tried, cause.strip(), "run the same command again")

    incomplete = [name for name in names if statuses[name] != "complete"]
    if incomplete:
        raise Unavailable(tried, f"{MISSING_LAYER_ERROR}: {', '.join(incomplete)}", _remedy())


def _parse_statuses(table: str) -> dict[str, str]:
    """Return the status of each image in the table of `ctr images check`, by name."""
    statuses = {}
    for line in table.splitlines():
        columns = line.split()
        if len(columns) >= 4:
            name, _media_type, _digest, status = columns[:4]
            statuses[name] = status
    return statuses


def _remedy() -> str:
    remedy = (
        "upgrade to a Docker that has the fix moby/moby#53615, "
        "or turn its containerd image store off, then: " + Command("lab down --all && lab up")
    )
    # Only root on Linux can build the base images.
    if sys.platform == "linux" and os.geteuid() == 0:
        return Command("lab images build") + "; or " + remedy
    return remedy
