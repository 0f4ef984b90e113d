"""Defines a fix: the edits of a shipper's config and pod that remove one cause of lost lines."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any, Literal

from lab.logs.formats.tree import ConfigEdit

Choice = Literal["root", "alpha-gate", "old-protocol", "resend"]
CHOICES: Mapping[Choice, str] = {
    "root": "The shipper runs as root, so that it can write its state to a folder of the node.",
    "alpha-gate": "The shipper runs with an alpha feature gate, which a later version may change or remove.",
    "old-protocol": "The shipper speaks an old version of Kafka's protocol, which later brokers may refuse.",
    "resend": "Every restart sends each container's current log file again: about 500 MiB for 100 half-full logs.",
}
"""A fix with one of these costs is made only if the user allows it."""


@dataclass(frozen=True, slots=True)
class AddVolume:
    """Mounts a new volume into the shipper's container. `source` is the volume without its name, such as `{"hostPath": {...}}`."""

    name: str
    mount_path: str
    source: Mapping[str, Any]


@dataclass(frozen=True, slots=True)
class AddArgument:
    """Appends an argument to the command line of the shipper's container."""

    argument: str


@dataclass(frozen=True, slots=True)
class AddVariable:
    """Appends an entry to the `env` of the shipper's container."""

    entry: Mapping[str, Any]


@dataclass(frozen=True, slots=True)
class SetSecurityContext:
    """Sets a field of the `securityContext` of the shipper's container."""

    field: str
    value: int | bool


PodEdit = AddVolume | AddArgument | AddVariable | SetSecurityContext
Edit = ConfigEdit | PodEdit


@dataclass(frozen=True, slots=True)
class Fix:
    """Holds the edits against one cause of lost lines, in one deployment.

    Any subset of a deployment's fixes is a valid config. An edit that two fixes need is therefore in both.

    Args:
        name: identifies it among the fixes of its program.
        scenarios: the scenarios in which this cause can lose lines.
        cause: the cause, in one sentence.
        edits: the changes. There are none if no setting helps.
        note: its price or its limit, or what to do if no setting helps. It names a batching step that the fix removes.
        choices: what the user must allow.
        buffer_bytes: the limit of the buffer that it adds or enlarges, or 0.
    """

    name: str
    scenarios: tuple[str, ...]
    cause: str
    edits: tuple[Edit, ...] = ()
    note: str = ""
    choices: tuple[Choice, ...] = ()
    buffer_bytes: int = 0


def describe_choices(choices: Iterable[str]) -> list[str]:
    """Return the cost of each choice. A stored result may name a choice that this version does not have."""
    return [cost for name in choices for choice, cost in CHOICES.items() if choice == name]


def edits_of(fixes: Iterable[Fix]) -> list[Edit]:
    """Return the edits of the fixes in order, each once."""
    edits: list[Edit] = []
    for edit in (edit for fix in fixes for edit in fix.edits):
        if edit not in edits:
            edits.append(edit)
    return edits
