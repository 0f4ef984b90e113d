"""Finds the fixes for Filebeat: a queue on disk, a frequent scan, and joined long lines."""

import json
import re
from collections.abc import Iterator
from dataclasses import replace

from lab.logs.formats.filebeat import (
    DATA_OPTIONS,
    DEFAULT_HINTS_INPUT,
    FILE_INPUTS,
    INPUTS,
    OVERRIDE,
)
from lab.logs.formats.settings import LogPath
from lab.logs.formats.tree import ConfigEdit, Setting
from lab.shippers.fixes.edits import AddArgument, Edit, Fix, merge_fixes, only_config_edits
from lab.shippers.fixes.rules.scenario_groups import NEW_FILES, OUTAGES, UPDATES_IN_OUTAGE
from lab.shippers.fixes.rules.scope import EditScope, log_paths
from lab.shippers.fixes.rules.storage import (
    DISK_BUFFER_BYTES,
    DISK_BUFFER_BYTES_MIN,
    Storage,
    choose_storage,
    storage_as_root,
)
from lab.shippers.fixes.versions import FILESTREAM_PARSERS, newest

FINGERPRINTS = "9.0.0"
"""Since this version, Filebeat by default identifies a file by its first bytes."""
_DEFAULT_SCAN_S = 10
_DEFAULT_FINGERPRINT_BYTES = 1024


def find_fixes(scope: EditScope) -> Iterator[Fix]:
    """Yield the fixes that this config lacks."""
    file_inputs = [source for source in scope.config.root[INPUTS] if _type(source) in FILE_INPUTS]
    inputs = scope.tested_inputs(file_inputs, _paths_of)

    queue_bytes = max(_queue(scope)["disk"]["max_size"].number(0), DISK_BUFFER_BYTES)
    storage = choose_storage(scope, buffers_bytes=queue_bytes)

    fixes = list(_disk_queue(scope, inputs, storage))
    if not storage.is_on_node:
        fixes += _state_as_root(scope, inputs)
    fixes += _frequent_scan(scope, inputs)
    fixes += _join_long_lines(inputs)
    for fix in fixes:
        yield _make_applicable(fix, inputs)


def enabled_outputs(root: Setting, *kinds: str) -> list[Setting]:
    """Return the outputs of these kinds, such as "kafka", that are turned on."""
    outputs = [root["output"][kind] for kind in kinds if root["output"][kind].exists]
    return [output for output in outputs if output["enabled"].flag(default=True)]


def _queue(scope: EditScope) -> Setting:
    """Return the settings of the queue, which may be below the output or at the top level."""
    for output in enabled_outputs(scope.config.root, "kafka", "elasticsearch"):
        if output["queue"].exists:
            return output["queue"]
    return scope.config.root["queue"]


def _type(source: Setting) -> str:
    return source["type"].text() or "log"


def _paths_of(source: Setting) -> list[LogPath]:
    """Return an input's paths, or the folders to which `include_files` confines it.

    The expression `^/var/log/pods/` gives `/var/log/pods/**`. A variable in a path becomes a star.
    """
    expressions = source["prospector"]["scanner"]["include_files"].texts()
    folders = [re.fullmatch(r"\^(/[\w/-]+/)", expression) for expression in expressions]
    if folders and all(folders):
        return log_paths(f"{folder[1]}**" for folder in folders if folder)
    return log_paths(re.sub(r"\$\{[^}]*\}", "*", path) for path in source["paths"].texts("logs"))


def _disk_queue(scope: EditScope, inputs: list[Setting], storage: Storage) -> Iterator[Fix]:
    root = scope.config.root
    queue = _queue(scope)
    size = queue["disk"]["max_size"]
    size_edits = scope.set_limit(size, "1GB", unless=size.number(0) >= DISK_BUFFER_BYTES_MIN)
    edits: list[Edit] = [*size_edits, *queue["mem"].remove()]
    notes = ["Every line is written to disk once more. With a full queue, Filebeat stops reading."]

    for output in enabled_outputs(root, "kafka", "elasticsearch"):
        preset = output["preset"].text()
        if preset not in ("", "custom"):
            edits += output["preset"].set("custom")
            notes.append(
                f"The preset `{preset}` would replace the queue, "
                "so the output goes back to its own settings."
            )

    move_edits = _move_queue(scope, queue, storage)
    edits += move_edits
    if not edits:
        return

    # The lab has one broker, and so no replica to lose. No scenario can prove this setting.
    untested = tuple(
        "output kafka: required_acks -1"
        for output in enabled_outputs(root, "kafka")
        if output["required_acks"].text() != "-1"
    )
    fix = Fix(
        "disk-queue",
        OUTAGES,
        cause="Filebeat stops reading when its queue in memory is full, "
        "and loses the lines whose file is gone before they are delivered.",
        edits=(*edits, *_keep_files_open(inputs)),
        note=" ".join(notes),
        buffer_bytes=DISK_BUFFER_BYTES if size_edits else int(size.number(0)),
        untested=untested,
    )
    yield storage.add_to(fix) if move_edits else fix


def _move_queue(scope: EditScope, queue: Setting, storage: Storage) -> list[Edit]:
    """Return the edit that moves the queue into the storage, unless its folder is as durable."""
    root = scope.config.root
    path = queue["disk"]["path"]
    if path.text().startswith("/"):
        is_durable = storage.is_durable_enough(path.state_path())
        return [*path.set(f"{storage.folder}/diskqueue", unless=is_durable)]

    # Without an absolute path, the queue is in the data folder, so that folder must move.
    data_folder = scope.config.settings.state_folders[0]
    if storage.is_durable_enough(data_folder):
        return []
    if root.syntax.reader.argument_values(*DATA_OPTIONS):
        return [AddArgument(f"--path.data={storage.folder}")]  # Filebeat obeys the last one.
    return [*root["path"]["data"].set(storage.folder)]


def _state_as_root(scope: EditScope, inputs: list[Setting]) -> Iterator[Fix]:
    """Yield the queue that Filebeat could have as root, in place of one in an emptyDir."""
    cause = "The queue ends with the pod, so an update loses the waiting lines whose file is gone."
    for fix in _disk_queue(scope, inputs, storage_as_root(scope)):
        if fix.choices:  # Only the choice "root" can be here, so the queue is on the node.
            yield replace(fix, name="state-on-node", scenarios=UPDATES_IN_OUTAGE, cause=cause)


def _keep_files_open(inputs: list[Setting]) -> list[ConfigEdit]:
    """Return the edits after which Filebeat reads a deleted file to its end."""
    edits = []
    for source in inputs:
        closes_removed_file = source["close"]["on_state_change"]["removed"]
        if _type(source) == "filestream" and closes_removed_file.flag(default=True):
            edits += closes_removed_file.set(False)
    return edits


def _frequent_scan(scope: EditScope, inputs: list[Setting]) -> Iterator[Fix]:
    """Yield the fixes for short-lived files, merged into one if the user allows both."""
    fixes = [*_shorter_scan_interval(inputs), *_shorter_fingerprint(scope, inputs)]
    if len(fixes) == 2 and "resend" in scope.allowed:
        yield replace(merge_fixes(fixes), version_min=newest(fix.version_min for fix in fixes))
    else:
        yield from fixes


def _shorter_scan_interval(inputs: list[Setting]) -> Iterator[Fix]:
    edits = []
    for source in inputs:
        if _type(source) == "filestream":
            interval = source["prospector"]["scanner"]["check_interval"]
        else:
            interval = source["scan_frequency"]
        edits += interval.set("500ms", unless=interval.seconds(_DEFAULT_SCAN_S) <= 0.5)

    if edits:
        yield Fix(
            "frequent-scan",
            NEW_FILES,
            cause="Filebeat looks for new files only every few seconds, "
            "and a log that is deleted sooner is gone before that.",
            edits=(*edits, *_keep_files_open(inputs)),
            note="A log that exists for less than 0.5 s can be missed.",
        )


def _shorter_fingerprint(scope: EditScope, inputs: list[Setting]) -> Iterator[Fix]:
    is_on_by_default = scope.has_version(FINGERPRINTS)
    edits = []
    for source in inputs:
        fingerprint = source["prospector"]["scanner"]["fingerprint"]
        if _type(source) == "filestream" and fingerprint["enabled"].flag(default=is_on_by_default):
            length = fingerprint["length"]
            edits += length.set(64, unless=length.number(_DEFAULT_FINGERPRINT_BYTES) <= 64)

    if edits:
        yield Fix(
            "short-fingerprint",
            ("short-lived-pods",),
            cause="Filebeat ignores a file until it has 1,024 bytes.",
            edits=tuple(edits),
            note="A new fingerprint length makes Filebeat send the existing files once more.",
            choices=("resend",),
            version_min=FINGERPRINTS if is_on_by_default else None,
        )


def _join_long_lines(inputs: list[Setting]) -> Iterator[Fix]:
    cause = (
        "The runtime splits a line every 16 KB, and only the `container` parser joins the pieces."
    )
    fix = Fix("join-long-lines", ("long-lines",), cause)
    lacking_inputs = [source for source in inputs if not _has_container_parser(source)]

    edits = []
    for source in lacking_inputs:
        if _type(source) == "filestream" and not source["parsers"].children:
            edits += source["parsers"].set([{"container": {"stream": "all"}}])

    if edits:
        note = (
            "The field `message` then has the line without the runtime's prefix. "
            "Check what reads it."
        )
        yield replace(fix, edits=tuple(edits), note=note)
    elif lacking_inputs:
        note = (
            "Use a `filestream` input with `container` as its first parser, "
            "and adapt your other parsers to it."
        )
        yield replace(fix, note=note, version_min=FILESTREAM_PARSERS, is_manual=True)


def _has_container_parser(source: Setting) -> bool:
    if _type(source) == "container":
        return True
    return any("container" in parser.children for parser in source["parsers"])


def _make_applicable(fix: Fix, inputs: list[Setting]) -> Fix:
    """Adapt a fix's edits of settings that are in no config file.

    A setting from an option such as `-E queue.disk.max_size=1MB` has `OVERRIDE` as its file, and is
    changed by a further option. The built-in input of autodiscover's hints must be written out.
    """
    config_edits = only_config_edits(fix.edits)

    # A later option can override an earlier one, but cannot take it back.
    for edit in config_edits:
        if edit.file == OVERRIDE and edit.action != "set":
            note = f"Remove the option `-E {edit.path[0]}`, and run the command again."
            return Fix(fix.name, fix.scenarios, fix.cause, note=note, is_manual=True)
    fix = replace(fix, edits=tuple(map(_as_option_if_overridden, fix.edits)))

    for source in inputs:
        is_edited = any(edit.path[: len(source.path)] == source.path for edit in config_edits)
        if is_edited and not source.is_written:
            fix = _with_default_hints_input(fix, source)
    return fix


def _as_option_if_overridden(edit: Edit) -> Edit:
    if not isinstance(edit, ConfigEdit) or edit.file != OVERRIDE:
        return edit
    key = ".".join(map(str, edit.path))
    value = edit.value if isinstance(edit.value, str) else json.dumps(edit.value)
    return AddArgument(f"{OVERRIDE}={key}={value}")


def _with_default_hints_input(fix: Fix, source: Setting) -> Fix:
    defaults = [
        ConfigEdit(source.file, "set", (*source.path, key), value)
        for key, value in DEFAULT_HINTS_INPUT.items()
    ]
    note = "A `hints.default_config` replaces the built-in one, so the patch repeats that."
    return replace(
        fix, edits=(*defaults, *fix.edits), note=f"{fix.note} {note}", version_min=FINGERPRINTS
    )
