"""Reads the modules in a Go program with `go version -m`, for a label of its image and the history of each run."""

import re
from pathlib import Path

from lab.adapters import shell
from lab.core.errors import LabError
from lab.images import containers, golang

LINKED_MODULES_LABEL = "cascade-lab.linked"
GOSSIP_MODULES = ("consul", "memberlist", "serf", "raft")
"""These HashiCorp modules determine the gossip pool's behaviour; all others are pinned in images/."""


def linked_modules_label(program: Path) -> dict[str, str]:
    """Return the label for an image with this program."""
    listing = shell.run([str(golang.find_go()), "version", "-m", str(program)], timeout_s=60, env=golang.go_environment())
    return {LINKED_MODULES_LABEL: summarize_modules(listing)}


def linked_modules_of_image(tag: str) -> str:
    """Return the label of the image with this tag, or why there is none."""
    try:
        return containers.read_image_labels(tag).get(LINKED_MODULES_LABEL, "not recorded: the image was not built by the lab")
    except LabError:
        return "not recorded: the image no longer exists"


def summarize_modules(listing: str) -> str:
    """Return the toolchain and the relevant modules from the output of `go version -m`; for a replaced module, its replacement.

    Raises:
        ValueError: the toolchain or one of `GOSSIP_MODULES` is missing.
    """
    toolchain = re.search(r": (go\S+)", listing)
    lines = re.findall(r"^\t(?:mod|dep)\tgithub\.com/hashicorp/(\S+)\t(\S+).*(?:\n\t=>\t\S+\t(\S+))?", listing, re.MULTILINE)
    linked = {name: instead or version for name, version, instead in lines}
    if toolchain is None or not set(GOSSIP_MODULES) <= linked.keys():
        raise ValueError(f"go version -m lists only {sorted(linked)}")
    return ", ".join([*(f"{name} {linked[name]}" for name in GOSSIP_MODULES), toolchain[1]])
