"""Records which Go modules are linked into a Consul program.

How a gossip pool behaves depends on the versions of a few libraries. The build reads them from the
program with `go version -m`, and stores them in a label of the image. A run copies that label into
its history.
"""

import re
from pathlib import Path

from lab.adapters import shell
from lab.core.errors import LabError
from lab.images import containers, golang

LINKED_MODULES_LABEL = "cascade-lab.linked"

GOSSIP_MODULES = ("consul", "memberlist", "serf", "raft")
"""These HashiCorp modules determine the pool's behaviour. All others are pinned in images/."""

_TOOLCHAIN = re.compile(r": (go\S+)")
_HASHICORP_MODULE = re.compile(
    r"^\t(?:mod|dep)\tgithub\.com/hashicorp/(?P<name>\S+)\t(?P<version>\S+).*"
    r"(?:\n\t=>\t\S+\t(?P<replacement>\S+))?",  # A second line follows if the module is replaced.
    re.MULTILINE,
)


def linked_modules_label(program: Path) -> dict[str, str]:
    """Return the label, as name and value, for an image with this program."""
    argv = [str(golang.find_go()), "version", "-m", str(program)]
    listing = shell.run(argv, timeout_s=60, env=golang.go_environment())
    return {LINKED_MODULES_LABEL: summarize_modules(listing)}


def linked_modules_of_image(tag: str) -> str:
    """Return the label's value for the image with this tag, or a text that says why it has none."""
    try:
        labels = containers.read_image_labels(tag)
    except LabError:
        return "not recorded: the image no longer exists"
    return labels.get(LINKED_MODULES_LABEL, "not recorded: the image was not built by the lab")


def summarize_modules(listing: str) -> str:
    """Condense the output of `go version -m` to "consul v1.2.2, memberlist v0.1.0, ..., go1.26.3".

    A replaced module gets the version of its replacement.

    Raises:
        ValueError: the toolchain or one of `GOSSIP_MODULES` is missing.
    """
    versions = {}
    for module in _HASHICORP_MODULE.finditer(listing):
        versions[module["name"]] = module["replacement"] or module["version"]

    toolchain = _TOOLCHAIN.search(listing)
    if toolchain is None or any(name not in versions for name in GOSSIP_MODULES):
        raise ValueError(f"go version -m lists only {sorted(versions)}")

    modules = [f"{name} {versions[name]}" for name in GOSSIP_MODULES]
    return ", ".join([*modules, toolchain[1]])
