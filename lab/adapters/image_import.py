"""Recognizes an image that `docker save` has exported without all of its layers."""

import contextlib
import os
import re
import sys
from collections.abc import Iterator, Sequence

from lab.adapters import shell
from lab.core.errors import LabError, Unavailable

MISSING_LAYER_ERROR = "Docker's containerd image store did not download a layer that another image had unpacked, so `docker save` lacks it"


@contextlib.contextmanager
def explain_missing_layer(tried: str) -> Iterator[None]:
    """Give an import that fails for a missing layer its cause and remedy.

    Raises:
        Unavailable: a layer is missing.
    """
    try:
        yield
    except LabError as failed:
        if layer := re.search(r"content digest (\S+): not found", failed.cause):
            raise Unavailable(tried, f"{MISSING_LAYER_ERROR}: {layer[1]}", _remedy()) from failed
        raise


def require_complete(ctr_images: Sequence[str], names: Sequence[str], tried: str) -> None:
    """Check that containerd has the config and all layers of these images. An import with `--no-unpack` succeeds without them.

    Args:
        ctr_images: the command `ctr images`, with its options.
        names: the images' full names.
        tried: what the error says that the lab could not do.

    Raises:
        Unavailable: an image is incomplete.
        LabError: ctr does not list it.
    """
    # The exit code says nothing: ctr also looks for unpacked layers, which fails within an image build.
    checked = shell.run_unchecked([*ctr_images, "check"], timeout_s=60)
    statuses = {row[0]: row[3] for row in map(str.split, checked.out.splitlines()) if len(row) > 3}
    if unlisted := [name for name in names if name not in statuses]:
        raise LabError(tried, f"containerd does not list {', '.join(unlisted)}. {checked.err}".strip(), "run the same command again")
    if incomplete := [name for name in names if statuses[name] != "complete"]:
        raise Unavailable(tried, f"{MISSING_LAYER_ERROR}: {', '.join(incomplete)}", _remedy())


def _remedy() -> str:
    upgrade = "upgrade to a Docker that has the fix moby/moby#53615"
    remedy = f"{upgrade}, or turn its containerd image store off, then: lab down --all && lab up"
    # Only root on Linux can build the base images.
    if sys.platform == "linux" and os.geteuid() == 0:
        return f"lab images build; or {remedy}"
    return remedy
