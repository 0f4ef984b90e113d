"""Finds the fixes for Filebeat: a queue on disk, a frequent scan, and joined long lines.

`scope` holds the config and the costs that the user accepts, such as "resend" for duplicate lines.
Only the inputs that read the logs of the lab's test pods are edited. A `Setting` is never changed:
its `set` and `remove` return lists of edits.
"""

import json
import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial

from lab.deployments.formats.filebeat import (
    DATA_OPTIONS,
    DEFAULT_HINTS_INPUT,
    FILE_INPUTS,
    INPUTS,
    OVERRIDE,
    condition_of_input,
)
from lab.deployments.formats.settings import InputFilters, LogPath
from lab.deployments.formats.tree import ConfigEdit, Setting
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
from lab.shippers.fixes.versions import FILESTREAM_PARSERS_VERSION, newest

FINGERPRINT_VERSION = "9.0.0"
"""Since this version, Filebeat by default identifies a file by its first bytes."""
_DEFAULT_FINGERPRINT_BYTES = 1024
_NEW_FINGERPRINT_BYTES = 64
_DEFAULT_SCAN_S = 10
_NEW_SCAN_MS = 500
_WRITE_HINTS_INPUT = Fix(
    "hints-input",
    NEW_FILES,
    cause="The hints start Filebeat's built-in input, which differs between the versions before 9.",
    note="Write your input into `hints.default_config`, and run the command again. "
    "The patch can then edit it too.",
    is_manual=True,
)


def find_fixes(scope: EditScope) -> Iterator[Fix]:
    """Yield the fixes that this config lacks."""
    file_inputs = [source for source in scope.config.root[INPUTS] if _type(source) in FILE_INPUTS]
    inputs = scope.tested_inputs(file_inputs, partial(_paths_of, scope.config.root))

    # An edit of the hints' built-in input must repeat that input, which is known since version 9.
    has_built_in_input = not all(source.is_written for source in inputs)
    if has_built_in_input and not scope.has_version(FINGERPRINT_VERSION):
        inputs = [source for source in inputs if source.is_written]
        yield _WRITE_HINTS_INPUT

    queue_bytes = max(_queue(scope)["disk"]["max_size"].number(0), DISK_BUFFER_BYTES)
    storage = choose_storage(scope, buffers_bytes=queue_bytes)

    fixes = list(_disk_queue(scope, inputs, storage))
    if not storage.is_on_node:
        fixes += _state_as_root(scope, inputs)
    fixes += _frequent_scan(scope, inputs)
    fixes += _join_long_lines(inputs)
    for fix in fixes:
        adapted = _with_overrides_as_options(fix)
        if not adapted.is_manual:
            for source in _edited_built_in_inputs(fix, inputs):
                adapted = _with_input_written_out(adapted, source)
        yield adapted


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


def _paths_of(root: Setting, source: Setting) -> list[LogPath]:
    """Return an input's paths, with the condition on which autodiscover starts the input."""
    filters = InputFilters(condition=condition_of_input(root, source))
    return [replace(path, filters=filters) for path in _patterns_of(source)]


def _patterns_of(source: Setting) -> list[LogPath]:
    """Return an input's paths, or the folders to which `include_files` confines it.

    The expression `^/var/log/pods/` gives `/var/log/pods/**`. A variable in a path becomes a star.
    """
    expressions = source["prospector"]["scanner"]["include_files"].texts()
    folders = [re.fullmatch(r"\^(/[\w/-]+/)", expression) for expression in expressions]
    if folders and all(folders):
        return log_paths(f"{folder[1]}**" for folder in folders if folder)
    paths = source["paths"].texts(role="logs")
    return log_paths(re.sub(r"\$\{[^}]*\}", "*", path) for path in paths)


def _disk_queue(scope: EditScope, inputs: list[Setting], storage: Storage) -> Iterator[Fix]:
    """Yield the fix that gives Filebeat a large enough queue on disk, in a durable folder."""
    root = scope.config.root
    queue = _queue(scope)
    size = queue["disk"]["max_size"]
    size_edits = []
    if size.number(0) < DISK_BUFFER_BYTES_MIN:
        size_edits = scope.limit_edits(size, f"{DISK_BUFFER_BYTES // 10**9}GB")

    presets = _presets_in_use(root)
    preset_edits = [edit for preset in presets for edit in preset.set("custom")]
    move_edits = _move_queue_edits(scope, queue, storage)
    edits = [*size_edits, *queue["mem"].remove(), *preset_edits, *move_edits]
    if not edits:
        return

    notes = ["Every line is written to disk once more. With a full queue, Filebeat stops reading."]
    notes += [
        f"The preset `{preset.text()}` would replace the queue, "
        "so the output goes back to its own settings."
        for preset in presets
    ]
    fix = Fix(
        "disk-queue",
        OUTAGES,
        cause="Filebeat stops reading when its queue in memory is full, "
        "and loses the lines whose file is gone before they are delivered.",
        edits=(*edits, *_keep_files_open(inputs)),
        note=" ".join(notes),
        buffer_bytes=DISK_BUFFER_BYTES if size_edits else int(size.number(0)),
        untested=_missing_acks(root),
    )
    yield storage.add_to(fix) if move_edits else fix


def _presets_in_use(root: Setting) -> list[Setting]:
    presets = [output["preset"] for output in enabled_outputs(root, "kafka", "elasticsearch")]
    return [preset for preset in presets if preset.text() not in ("", "custom")]


def _missing_acks(root: Setting) -> tuple[str, ...]:
    """Advise waiting for all replicas. The lab has one broker, so it cannot test that setting."""
    return tuple(
        "output kafka: required_acks -1"
        for output in enabled_outputs(root, "kafka")
        if output["required_acks"].text() != "-1"
    )


def _move_queue_edits(scope: EditScope, queue: Setting, storage: Storage) -> Sequence[Edit]:
    """Return the edit that moves the queue into the storage, unless its folder is as durable."""
    root = scope.config.root
    path = queue["disk"]["path"]
    if path.text().startswith("/"):
        is_durable = storage.is_durable_enough(path.state_path())
        return path.set(f"{storage.folder}/diskqueue", unless=is_durable)

    # Without an absolute path, the queue is in the data folder, so that folder must move.
    data_folder, *_ = scope.config.settings.state_folders
    if storage.is_durable_enough(data_folder):
        return []
    has_data_option = bool(root.syntax.reader.argument_values(*DATA_OPTIONS))
    if has_data_option:
        return [AddArgument(f"--path.data={storage.folder}")]  # Filebeat obeys the last one.
    return root["path"]["data"].set(storage.folder)


def _state_as_root(scope: EditScope, inputs: list[Setting]) -> Iterator[Fix]:
    """Yield a queue on the node in place of one in an emptyDir, if running as root allows that."""
    cause = "The queue ends with the pod, so an update loses the waiting lines whose file is gone."
    for fix in _disk_queue(scope, inputs, storage_as_root(scope)):
        if "root" in fix.choices:
            yield replace(fix, name="state-on-node", scenarios=UPDATES_IN_OUTAGE, cause=cause)


def _keep_files_open(inputs: list[Setting]) -> list[ConfigEdit]:
    """Return the edits after which Filebeat reads a deleted file to its end."""
    edits = []
    for source in inputs:
        closes_removed_file = source["close"]["on_state_change"]["removed"]
        if _type(source) == "filestream" and closes_removed_file.flag(default=True):
            edits += closes_removed_file.set(False)
    return edits


def _frequent_scan(scope: EditScope, inputs: list[Setting]) -> list[Fix]:
    """Return the two fixes for short-lived files: find such a file in time, and read a small one.

    A file may need both, so they become one fix if the user accepts the second one's duplicates.
    """
    scan_fixes = list(_shorter_scan_interval(inputs))
    fingerprint_fixes = list(_shorter_fingerprint(scope, inputs))
    fixes = scan_fixes + fingerprint_fixes
    if scan_fixes and fingerprint_fixes and "resend" in scope.allowed:
        return [replace(merge_fixes(fixes), version_min=newest(fix.version_min for fix in fixes))]
    return fixes


def _shorter_scan_interval(inputs: list[Setting]) -> Iterator[Fix]:
    edits = []
    for source in inputs:
        if _type(source) == "filestream":
            interval = source["prospector"]["scanner"]["check_interval"]
        else:
            interval = source["scan_frequency"]
        if interval.seconds(_DEFAULT_SCAN_S) > _NEW_SCAN_MS / 1000:
            edits += interval.set(f"{_NEW_SCAN_MS}ms")

    if edits:
        yield Fix(
            "frequent-scan",
            NEW_FILES,
            cause="Filebeat looks for new files only every few seconds, "
            "and a log that is deleted sooner is gone before that.",
            edits=(*edits, *_keep_files_open(inputs)),
            note=f"A log that exists for less than {_NEW_SCAN_MS / 1000} s can be missed.",
        )


def _shorter_fingerprint(scope: EditScope, inputs: list[Setting]) -> Iterator[Fix]:
    is_on_by_default = scope.has_version(FINGERPRINT_VERSION)
    edits = []
    for source in inputs:
        fingerprint = source["prospector"]["scanner"]["fingerprint"]
        if _type(source) == "filestream" and fingerprint["enabled"].flag(default=is_on_by_default):
            length = fingerprint["length"]
            if length.number(_DEFAULT_FINGERPRINT_BYTES) > _NEW_FINGERPRINT_BYTES:
                edits += length.set(_NEW_FINGERPRINT_BYTES)

    if edits:
        yield Fix(
            "short-fingerprint",
            ("short-lived-pods",),
            cause="Filebeat ignores a file until it has 1,024 bytes.",
            edits=tuple(edits),
            note="A new fingerprint length makes Filebeat send the existing files once more.",
            choices=("resend",),
            version_min=FINGERPRINT_VERSION if is_on_by_default else None,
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
        yield replace(fix, note=note, version_min=FILESTREAM_PARSERS_VERSION, is_manual=True)


def _has_container_parser(source: Setting) -> bool:
    if _type(source) == "container":
        return True
    return any("container" in parser.children for parser in source["parsers"])


def _with_overrides_as_options(fix: Fix) -> Fix:
    """Change each setting that comes from an option `-E key=value` by adding a later option."""
    edits: list[Edit] = []
    for edit in fix.edits:
        if not isinstance(edit, ConfigEdit) or edit.file != OVERRIDE:
            edits.append(edit)
        elif edit.action == "set":
            key = ".".join(map(str, edit.path))
            value = edit.value if isinstance(edit.value, str) else json.dumps(edit.value)
            edits.append(AddArgument(f"-E={key}={value}"))
        else:  # A later option can override an earlier one, but cannot take it back.
            note = f"Remove the option `-E {edit.path[0]}`, and run the command again."
            return Fix(fix.name, fix.scenarios, fix.cause, note=note, is_manual=True)
    return replace(fix, edits=tuple(edits))


def _edited_built_in_inputs(fix: Fix, inputs: list[Setting]) -> Iterator[Setting]:
    """Yield the edited inputs that no file has, because autodiscover's hints start them."""
    edited_paths = [edit.path for edit in only_config_edits(fix.edits)]
    for source in inputs:
        is_edited = any(path[: len(source.path)] == source.path for path in edited_paths)
        if is_edited and not source.is_written:
            yield source


def _with_input_written_out(fix: Fix, source: Setting) -> Fix:
    defaults = [
        ConfigEdit(source.file, "set", (*source.path, key), value)
        for key, value in DEFAULT_HINTS_INPUT.items()
    ]
    note = "A `hints.default_config` replaces the built-in one, so the patch repeats that."
    return replace(
        fix,
        edits=(*defaults, *fix.edits),
        note=f"{fix.note} {note}",
        version_min=FINGERPRINT_VERSION,  # These are the defaults of Filebeat 9.
    )
