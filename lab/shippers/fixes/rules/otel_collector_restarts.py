"""Finds the fixes that let a new Collector process read the lines that the old one had not sent.

There are three: store the receivers' offsets, send whole files again where offsets would end with
the pod, and turn on a feature gate. The last two have a cost, which the user accepts with
`--allow resend` and `--allow alpha-gate`. Whether offsets help depends on the other two, so all
that are allowed are merged into one fix.
"""

import re
from collections.abc import Iterator

from lab.deployments.formats.tree import Setting
from lab.shippers.fixes.edits import AddArgument, Fix, merge_fixes
from lab.shippers.fixes.rules.otel_collector_pipeline import CollectorRoute
from lab.shippers.fixes.rules.otel_collector_state import (
    Extension,
    extension_is_as_durable,
    extension_outlasts_pod,
)
from lab.shippers.fixes.rules.scenario_groups import RESTARTS
from lab.shippers.fixes.rules.storage import Storage

GATE = "stanza.synchronousLogEmitter"
"""With this feature gate, a receiver passes its lines on before it stores their offset."""
_GATE_VERSION = "0.122.0"
_GATE_FIX = Fix(
    "synchronous-reading",
    RESTARTS,
    cause="The Collector stores a file's offset while the lines of the last 0.1 s are still in "
    "memory.",
    edits=(AddArgument(f"--feature-gates={GATE}"),),
    note=f"The `container` operator obeys the gate `{GATE}` only in versions since May 2026.",
    choices=("alpha-gate",),
)


def restart_fixes(route: CollectorRoute, extension: Extension) -> Iterator[Fix]:
    """Yield the merged fix, and then each fix that needs a choice which is not allowed."""
    scope = route.scope
    has_gate = _has_gate(route)
    can_add_gate = not has_gate and scope.has_version(_GATE_VERSION)
    will_have_gate = has_gate or (can_add_gate and "alpha-gate" in scope.allowed)

    parts = list(_keep_offsets(route, extension, will_have_gate=will_have_gate))
    if not extension.storage.is_on_node:
        parts += _resend_after_restart(route, extension.storage)
    if route.receivers and can_add_gate:
        parts.append(_GATE_FIX)

    allowed_parts = [part for part in parts if set(part.choices) <= set(scope.allowed)]
    if allowed_parts:
        yield merge_fixes(allowed_parts)
    yield from (part for part in parts if part not in allowed_parts)


def _has_gate(route: CollectorRoute) -> bool:
    """Look for `--feature-gates=GATE` or `+GATE`, but not for `-GATE`, which turns it off."""
    arguments = route.root.syntax.reader.arguments
    return any(re.search(rf"(?:^|[=,+]){GATE}", argument) for argument in arguments)


def _keep_offsets(
    route: CollectorRoute, extension: Extension, *, will_have_gate: bool
) -> Iterator[Fix]:
    """Yield the fix for the receivers whose offsets are missing, or less durable than they can be.

    A receiver that will read whole files again loses nothing in a crash. Offsets would make it skip
    the lines that were in memory, so it gets them only together with the gate. Any other receiver
    always gets them.
    """
    storage = extension.storage
    gets_resend_fix = not storage.is_on_node and "resend" in route.scope.allowed
    edits = []
    for receiver in route.receivers:
        if extension_is_as_durable(route.root, receiver["storage"].text(), storage):
            continue

        will_reread_files = _starts_at_beginning(receiver) or gets_resend_fix
        if will_reread_files and not will_have_gate:
            continue

        edits += receiver["storage"].set(extension.name)
        # Offsets that outlast the pod let it start unknown files at the beginning, at little cost.
        if storage.is_on_node and not will_reread_files:
            edits += receiver["start_at"].set("beginning")
    if not edits:
        return

    fix = Fix(
        "keep-offsets",
        RESTARTS,
        cause="The offsets do not outlast the process, "
        "so a new one does not go on where the old one stopped.",
        edits=tuple(edits),
        note="The first start sends the current log files once more." if storage.is_on_node else "",
    )
    yield extension.add_to(fix)


def _resend_after_restart(route: CollectorRoute, storage: Storage) -> Iterator[Fix]:
    """Yield the fix for the receivers whose offsets end with the pod, as in an emptyDir."""
    edits = []
    for receiver in route.receivers:
        if not extension_outlasts_pod(route.root, receiver["storage"].text(), storage):
            edits += receiver["start_at"].set("beginning", unless=_starts_at_beginning(receiver))
    if edits:
        yield Fix(
            "resend-after-restart",
            RESTARTS,
            cause="A new pod has no offsets, so it skips to the end of each file.",
            edits=tuple(edits),
            note="Each update then sends the current log files again. "
            "Lines whose file is gone are still lost.",
            choices=("resend",),
        )


def _starts_at_beginning(receiver: Setting) -> bool:
    return receiver["start_at"].text() == "beginning"
