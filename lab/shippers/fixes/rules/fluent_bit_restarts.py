"""Finds the fixes that let a new Fluent Bit process deliver what the old one had not.

"keep-offsets" stores how far each file has been read. Offsets do not cover the lines in the queue
of librdkafka, the Kafka client, and in an emptyDir they end with the pod. In those cases,
"resend-after-restart" is preferred, which sends whole files again if the user allows that.

Only the inputs that read the logs of the lab's test pods, `route.tested.inputs`, are edited. Both
fixes also limit the queue of librdkafka, whose lines a restart loses.
"""

from collections.abc import Iterable, Iterator

from lab.deployments.formats.tree import ConfigEdit, Setting
from lab.shippers.fixes.edits import Fix
from lab.shippers.fixes.rules.fluent_bit_route import KAFKA_QUEUE_NOTE, FluentBitRoute
from lab.shippers.fixes.rules.scenario_groups import RESTARTS
from lab.shippers.fixes.rules.storage import Storage, outlasts_pod, storage_as_root, unused_name

_INODE_NOTE = (
    "`db` identifies a file by its inode, so the start of a new file that reuses one can be "
    "skipped. No scenario tests this."
)


def restart_fixes(route: FluentBitRoute, storage: Storage) -> Iterator[Fix]:
    """Yield the fixes that this config lacks. If resending is not allowed, both are offered."""
    offsets_are_enough = storage.is_on_node and not route.has_kafka
    if not offsets_are_enough and (resend_fix := _resend_fix(route)):
        yield resend_fix
        if "resend" in route.scope.allowed:
            return
    yield from _keep_offsets(route, _storage_for_offsets(route, storage))


def _resend_fix(route: FluentBitRoute) -> Fix | None:
    inputs = route.tested.inputs
    if route.has_kafka:  # With offsets, the lines that were in the queue would be skipped.
        db_edits = [edit for source in inputs for edit in source["db"].remove()]
        edits = _read_from_head_edits(inputs) + db_edits
    else:
        container = route.scope.config.container
        edits = _read_from_head_edits(
            source for source in inputs if not outlasts_pod(container, source["db"].state_path())
        )
    if not edits:
        return None

    return Fix(
        "resend-after-restart",
        RESTARTS,
        cause="A new process does not read the lines again that the old one had not read, "
        "or had not yet delivered.",
        edits=(*edits, *route.kafka_queue_edits()),
        note="Without `db`, each restart of a crash loop sends the current files again. "
        "Lines whose file is gone are still lost.",
        choices=("resend",),
    )


def _read_from_head_edits(inputs: Iterable[Setting]) -> list[ConfigEdit]:
    edits = []
    for source in inputs:
        if not source["read_from_head"].flag():
            edits += source["read_from_head"].set(True)
    return edits


def _storage_for_offsets(route: FluentBitRoute, storage: Storage) -> Storage:
    """Prefer a folder of the node to an emptyDir, even if the user must allow root for it."""
    if storage.is_on_node:
        return storage
    as_root = storage_as_root(route.scope)
    return as_root if as_root.is_on_node else storage


def _keep_offsets(route: FluentBitRoute, storage: Storage) -> Iterator[Fix]:
    """Yield the fix that gives each input a `db` for its offsets in `storage`."""
    taken_stems = [path.removesuffix(".db") for path in route.scope.config.settings.state_files]
    edits = []
    needs_storage = False
    for source in route.tested.inputs:
        if source["read_from_head"].flag():  # This input skips no line, with or without offsets.
            continue
        # Reading from the head is cheap only if the offsets outlast the pod.
        if storage.is_on_node:
            edits += source["read_from_head"].set(True)
        if not storage.is_durable_enough(source["db"].state_path()):
            stem = unused_name(f"{storage.folder}/tail", taken_stems)
            taken_stems.append(stem)
            edits += source["db"].set(f"{stem}.db")
            needs_storage = True
    if not edits:
        return

    notes = []
    if storage.is_on_node:
        notes.append("The first start sends the current log files once more.")
    if needs_storage:
        notes.append(_INODE_NOTE)
    if route.has_kafka:
        notes.append(KAFKA_QUEUE_NOTE)

    fix = Fix(
        "keep-offsets",
        RESTARTS,
        cause="A new process starts at the end of each file that it has no offset for, "
        "and so skips the lines that were not yet read.",
        edits=(*edits, *route.kafka_queue_edits()),
        note=" ".join(notes),
    )
    yield storage.add_to(fix) if needs_storage else fix
