"""Defines a fix: the edits of a shipper's config and pod that remove one cause of lost lines."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Literal

from lab.core.formatting import number
from lab.logs.formats.tree import ConfigEdit

Choice = Literal["root", "alpha-gate", "old-protocol", "resend", "change-limits", "block-outputs"]
CHOICES: Mapping[Choice, str] = {
    "root": "The shipper runs as root, so that it can write its state to a folder of the node.",
    "alpha-gate": "The shipper runs with an alpha feature gate, which a later version may change or remove.",
    "old-protocol": "The shipper speaks an old version of Kafka's protocol, which later brokers may refuse.",
    "resend": "Every restart sends each container's current log file again: about 500 MiB for 100 half-full logs.",
    "change-limits": "The patch changes a limit that your config sets, such as the number of retries or the size of a queue.",
    "block-outputs": "While one output is down, Fluent Bit also stops sending to the other outputs that get the same lines.",
}
"""A fix with one of these costs is made only if the user allows it."""


@dataclass(frozen=True, slots=True)
class AddVolume:
    """Mounts a new volume into the shipper's container.

    Args:
        name: the volume's name.
        mount_path: its path in the container.
        source: the volume without its name, such as `{"hostPath": {...}}`.
        subfolder: the mount's `subPathExpr`, if only a folder of the volume is mounted.
    """

    name: str
    mount_path: str
    source: Mapping[str, Any]
    subfolder: str = ""

    @property
    def mount(self) -> dict[str, str]:
        """Return its entry in `volumeMounts`."""
        return {"name": self.name, "mountPath": self.mount_path} | ({"subPathExpr": self.subfolder} if self.subfolder else {})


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
class OutageLimit:
    """Holds the length of an outage after which a patched shipper can lose lines.

    Args:
        seconds: that length.
        reason: a clause that says what happens then.
        lifted_by: the name of the fix that removes this limit, if there is one.
    """

    seconds: float
    reason: str
    lifted_by: str = ""


LOKI_LIMIT = OutageLimit(3600, "Loki by default rejects lines that are more than an hour older than the newest line of their stream")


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
        outage_limits: what else ends the outage that this buffer can hold.
        version_min: the oldest version of the program that has its settings. If the image is older, the fix has no edits.
        untested: further edits that no test line passes, or that no scenario can prove, as short lines. No patch has them.
        is_manual: whether a setting helps that the lab cannot write. The note names it.
    """

    name: str
    scenarios: tuple[str, ...]
    cause: str
    edits: tuple[Edit, ...] = ()
    note: str = ""
    choices: tuple[Choice, ...] = ()
    buffer_bytes: int = 0
    outage_limits: tuple[OutageLimit, ...] = ()
    version_min: str = ""
    untested: tuple[str, ...] = ()
    is_manual: bool = False


def merge_fixes(fixes: Sequence[Fix]) -> Fix:
    """Return the first fix with the edits, notes and choices of all of them."""
    return replace(
        fixes[0],
        edits=tuple(edit for fix in fixes for edit in fix.edits),
        note=" ".join(fix.note for fix in fixes if fix.note),
        choices=tuple(choice for fix in fixes for choice in fix.choices),
    )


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


def untested_of(fixes: Iterable[Fix]) -> list[str]:
    """Return the untested edits of the fixes in order, each once."""
    return list(dict.fromkeys(line for fix in fixes for line in fix.untested))


def longest_outage(fixes: Sequence[Fix], rate_bytes_per_s: float) -> OutageLimit | None:
    """Return the first limit that an outage reaches with these fixes, on a node that logs at this rate, or None if they add no buffer."""
    names, sizes = {fix.name for fix in fixes}, [fix.buffer_bytes for fix in fixes if fix.buffer_bytes]
    rate = number(rate_bytes_per_s, "B/s")
    limits = [OutageLimit(size / rate_bytes_per_s, f"the buffer of {number(size, 'B')} is full, at {rate} on one node") for size in sizes]
    limits += [limit for fix in fixes for limit in fix.outage_limits if limit.lifted_by not in names]
    return min(limits, key=lambda limit: limit.seconds, default=None)
