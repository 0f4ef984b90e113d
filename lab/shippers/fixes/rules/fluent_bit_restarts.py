"""Finds the fixes that let a new Fluent Bit process deliver what the old one had not.

"keep-offsets" stores how far each file has been read. Offsets do not cover the lines in the queue
of librdkafka, the Kafka client, and in an emptyDir they end with the pod. In those cases,
"resend-after-restart" is preferred, which sends whole files again if the user allows that.
"""

from collections.abc import Iterator

from lab.logs.formats.tree import ConfigEdit
from lab.shippers.fixes.edits import Fix
from lab.shippers.fixes.rules.fluent_bit_route import KAFKA_QUEUE_NOTE, FluentBitRoute
from lab.shippers.fixes.rules.scenario_groups import RESTARTS
from lab.shippers.fixes.rules.storage import Storage, outlasts_pod, storage_as_root, unused_name

_INODE_NOTE = (
    "`db` identifies a file by its inode, so the start of a new file that reuses one can be "
    "skipped. No scenario tests this."
)


def restart_fixes(route: FluentBitRoute, storage: Storage) -> Iterator[Fix]:
    """Yield the fixes that this config lacks for a restart. New offsets go into `storage`."""
    offsets_are_enough = storage.is_on_node and not route.has_kafka
    if not offsets_are_enough and (edits := _resend_edits(route)):
        yield Fix(
            "resend-after-restart",
            RESTARTS,
            cause="A new process does not read the lines again that the old one had not read, "
            "or had not yet delivered.",
            edits=(*edits, *route.kafka_queue_edits()),
            note="Without `db`, each restart of a crash loop sends the current files again. "
            "Lines whose file is gone are still lost.",
            choices=("resend",),
        )
        if "resend" in route.scope.allowed:
            return

    if not storage.is_on_node and (as_root := storage_as_root(route.scope)).is_on_node:
        storage = as_root
    yield from _keep_offsets(route, storage)


def _resend_edits(route: FluentBitRoute) -> list[ConfigEdit]:
    container = route.scope.config.container
    inputs = route.tested.inputs
    if not route.has_kafka:
        inputs = [tail for tail in inputs if not outlasts_pod(container, tail["db"].state_path())]

    edits = []
    for source in inputs:
        edits += source["read_from_head"].set(True, unless=source["read_from_head"].flag())
    if route.has_kafka:  # With offsets, the lines that were in the queue would be skipped.
        for source in inputs:
            edits += source["db"].remove()
    return edits


def _keep_offsets(route: FluentBitRoute, storage: Storage) -> Iterator[Fix]:
    taken_stems = [path.removesuffix(".db") for path in route.scope.config.settings.state_files]
    edits = []
    needs_storage = False
    for source in route.tested.inputs:
        if source["read_from_head"].flag():
            continue
        if storage.is_on_node:  # With an emptyDir, each new pod would send all files again.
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
