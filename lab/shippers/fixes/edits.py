"""Defines the fixes against lost log lines, and the edits of which they consist.

An *edit* changes one setting of a shipper's config (`ConfigEdit`), or one field of its pod. A *fix*
holds the edits that remove one cause of lost lines: "disk-buffer", for example, sets Fluent Bit's
`storage.path` and adds a volume for it. A *choice* is a cost that some fixes have, and that the
user must accept with `--allow`. A fix that adds a buffer also says how long an outage it can hold.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Literal

from lab.core.formatting import number
from lab.deployments.formats.tree import ConfigEdit

Choice = Literal["root", "alpha-gate", "old-protocol", "resend", "change-limits", "block-outputs"]
CHOICES: Mapping[Choice, str] = {
    "root": "The shipper runs as root, so that it can write its state to a folder of the node.",
    "alpha-gate": (
        "The shipper runs with an alpha feature gate, which a later version may change or remove."
    ),
    "old-protocol": (
        "The shipper speaks an old version of Kafka's protocol, which later brokers may refuse."
    ),
    "resend": (
        "Every restart sends each container's current log file again: "
        "about 500 MiB for 100 half-full logs."
    ),
    "change-limits": (
        "The patch changes a limit that your config sets, "
        "such as the number of retries or the size of a queue."
    ),
    "block-outputs": (
        "While one output is down, "
        "Fluent Bit also stops sending to the other outputs that get the same lines."
    ),
}
"""These sentences tell the user what each choice costs."""


@dataclass(frozen=True, slots=True)
class AddVolume:
    """Mounts a new volume into the shipper's container.

    `source` is the volume without its name, such as `{"hostPath": {...}}`. If `subfolder` is set,
    only that folder of the volume is mounted.
    """

    name: str
    mount_path: str
    source: Mapping[str, Any]
    subfolder: str = ""

    @property
    def mount(self) -> dict[str, str]:
        """Return the volume's entry in `volumeMounts`."""
        entry = {"name": self.name, "mountPath": self.mount_path}
        if self.subfolder:
            entry["subPathExpr"] = self.subfolder
        return entry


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
        reason: a clause that says what happens then, such as "the buffer of 1 GB is full".
        lifted_by: the name of the fix that removes this limit, if there is one.
    """

    seconds: float
    reason: str
    lifted_by: str | None = None


LOKI_LIMIT = OutageLimit(
    3600,
    "Loki by default rejects lines that are more than an hour older "
    "than the newest line of their stream",
)


@dataclass(frozen=True, slots=True)
class Fix:
    """Holds the edits against one cause of lost lines, in one deployment.

    Any subset of a deployment's fixes gives a valid config. An edit that two fixes need is
    therefore in both.

    A fix without edits only explains the loss. Either the user must make the change (`is_manual`),
    or the image is older than `version_min`, or no setting helps.

    Args:
        scenarios: the scenarios in which this cause can lose lines. A scenario is one tested fault.
        cause: a sentence that tells the user why lines are lost.
        note: the fix's price and side effects or, without edits, what the user can do.
        choices: what the user must allow.
        buffer_bytes: the limit of the buffer that the fix adds or enlarges, or 0.
        outage_limits: what else ends the outage that this buffer can hold.
        version_min: the oldest version of the program that has these settings, or None for any.
        untested: descriptions of further edits that are advisable, but that no test can prove,
            such as "output kafka: required_acks -1". They are left out of the patch.
    """

    name: str
    scenarios: tuple[str, ...]
    cause: str
    edits: tuple[Edit, ...] = ()
    note: str = ""
    choices: tuple[Choice, ...] = ()
    buffer_bytes: int = 0
    outage_limits: tuple[OutageLimit, ...] = ()
    version_min: str | None = None
    untested: tuple[str, ...] = ()
    is_manual: bool = False


def merge_fixes(fixes: Sequence[Fix]) -> Fix:
    """Return the first fix with the edits, notes and choices of all. Its other fields stay."""
    return replace(
        fixes[0],
        edits=tuple(edit for fix in fixes for edit in fix.edits),
        note=" ".join(fix.note for fix in fixes if fix.note),
        choices=tuple(choice for fix in fixes for choice in fix.choices),
    )


def describe_choices(choices: Iterable[str]) -> list[str]:
    """Return the cost of each choice. A stored result may name one that this version lacks."""
    costs = {str(choice): cost for choice, cost in CHOICES.items()}
    return [costs[name] for name in choices if name in costs]


def edits_of(fixes: Iterable[Fix]) -> list[Edit]:
    """Return the edits of the fixes in order, each once."""
    edits: list[Edit] = []
    for fix in fixes:
        for edit in fix.edits:
            if edit not in edits:
                edits.append(edit)
    return edits


def only_config_edits(edits: Iterable[Edit]) -> list[ConfigEdit]:
    """Return the edits that change a config file."""
    return [edit for edit in edits if isinstance(edit, ConfigEdit)]


def only_pod_edits(edits: Iterable[Edit]) -> list[PodEdit]:
    """Return the edits that change the shipper's pod."""
    return [edit for edit in edits if not isinstance(edit, ConfigEdit)]


def untested_of(fixes: Iterable[Fix]) -> list[str]:
    """Return the descriptions of the fixes' untested edits in order, each once."""
    return list(dict.fromkeys(line for fix in fixes for line in fix.untested))


def longest_outage(fixes: Sequence[Fix], rate_bytes_per_s: float) -> OutageLimit | None:
    """Return the first limit that an outage reaches on a node that logs at this rate.

    The result is None if the fixes add no buffer.
    """
    rate = number(rate_bytes_per_s, "B/s")
    limits = []
    for fix in fixes:
        if fix.buffer_bytes:
            reason = f"the buffer of {number(fix.buffer_bytes, 'B')} is full, at {rate} on one node"
            limits.append(OutageLimit(fix.buffer_bytes / rate_bytes_per_s, reason))

    fix_names = {fix.name for fix in fixes}
    for fix in fixes:
        limits += [limit for limit in fix.outage_limits if limit.lifted_by not in fix_names]
    return min(limits, key=lambda limit: limit.seconds, default=None)
