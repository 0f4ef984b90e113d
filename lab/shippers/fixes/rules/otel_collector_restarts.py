"""Finds the fixes that let a new Collector process read the lines that the old one had not sent.

There are three: store the receivers' offsets, send whole files again where offsets would end with
the pod, and turn on a feature gate. Those that the user allows are merged into one fix.
"""

import re
from collections.abc import Iterator

from lab.logs.formats.tree import Setting
from lab.shippers.fixes.edits import AddArgument, Fix, merge_fixes
from lab.shippers.fixes.rules.otel_collector_pipeline import CollectorRoute
from lab.shippers.fixes.rules.otel_collector_state import (
    Extension,
    extension_outlasts_pod,
    is_durable_enough,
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
    arguments = route.root.syntax.reader.arguments
    # This matches `--feature-gates=GATE` and `+GATE`, but not `-GATE`, which turns it off.
    has_gate = any(re.search(rf"(?:^|[=,+]){GATE}", argument) for argument in arguments)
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


def _keep_offsets(
    route: CollectorRoute, extension: Extension, *, will_have_gate: bool
) -> Iterator[Fix]:
    storage = extension.storage
    gets_resend_fix = not storage.is_on_node and "resend" in route.scope.allowed
    edits = []
    for receiver in route.receivers:
        if is_durable_enough(route.root, receiver["storage"].text(), storage):
            continue

        # A receiver that reads whole files again loses nothing in a crash. With offsets it would,
        # unless the gate is on.
        resends = _starts_at_beginning(receiver) or gets_resend_fix
        if resends and not will_have_gate:
            continue

        edits += receiver["storage"].set(extension.name)
        if storage.is_on_node and not resends:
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
