"""Finds the fixes for Filebeat."""

import json
import re
from collections.abc import Iterator
from dataclasses import replace

from lab.logs.formats.filebeat import DATA_OPTIONS, DEFAULT_HINTS_INPUT, FILE_INPUTS, INPUTS, OVERRIDE
from lab.logs.formats.tree import ConfigEdit, Setting
from lab.shippers.fixes.edits import AddArgument, Edit, Fix
from lab.shippers.fixes.rules.scenario_groups import NEW_FILES, OUTAGES, UPDATES_IN_OUTAGE
from lab.shippers.fixes.rules.scope import Scope, log_paths
from lab.shippers.fixes.rules.storage import DISK_BUFFER_BYTES, DISK_BUFFER_BYTES_MIN, Storage, choose_storage, storage_as_root
from lab.shippers.fixes.versions import FILESTREAM_PARSERS

FINGERPRINTS = "9.0.0"
"""Since this version, Filebeat by default identifies a file by its first bytes."""


def find_fixes(scope: Scope) -> Iterator[Fix]:
    """Yield the fixes that this config lacks."""
    files = [one for one in scope.config.root[INPUTS] if _type(one) in FILE_INPUTS]
    inputs = scope.inputs(files, lambda one: log_paths(_patterns(one)))
    return (_writable(fix, inputs) for fix in _fixes(scope, inputs))


def _fixes(scope: Scope, inputs: list[Setting]) -> Iterator[Fix]:
    storage = choose_storage(scope, image_is_root=False, buffers_bytes=max(_queue(scope)["disk"]["max_size"].number(0), DISK_BUFFER_BYTES))
    yield from _disk_queue(scope, inputs, storage)
    if not storage.is_on_node:
        for fix in _disk_queue(scope, inputs, storage_as_root(scope)):
            cause = "The queue ends with the pod, so an update loses the waiting lines whose file is gone."
            yield from [replace(fix, name="state-on-node", scenarios=UPDATES_IN_OUTAGE, cause=cause)] if fix.choices else []
    yield from _frequent_scan(scope, inputs)
    yield from _join_long_lines(inputs)


def _writable(fix: Fix, inputs: list[Setting]) -> Fix:
    """Return the fix with the edits that it needs for settings that are in no file: those of the command line, and built-in ones."""
    own = [edit for edit in fix.edits if isinstance(edit, ConfigEdit)]
    if stuck := [str(edit.path[0]) for edit in own if edit.file == OVERRIDE and edit.action != "set"]:
        return Fix(
            fix.name, fix.scenarios, fix.cause, note=f"Remove the option `-E {stuck[0]}`, and run the command again.", is_manual=True
        )
    edits: list[Edit] = [_as_option(edit) if isinstance(edit, ConfigEdit) and edit.file == OVERRIDE else edit for edit in fix.edits]
    for source in (one for one in inputs if not one.is_written and any(edit.path[: len(one.path)] == one.path for edit in own)):
        edits[:0] = [ConfigEdit(source.file, "set", (*source.path, key), value) for key, value in DEFAULT_HINTS_INPUT.items()]
        fix = replace(fix, note=f"{fix.note} A `hints.default_config` replaces the built-in one, so the patch repeats that.")
        fix = replace(fix, version_min=FINGERPRINTS)
    return replace(fix, edits=tuple(edits))


def _as_option(edit: ConfigEdit) -> AddArgument:
    """Return an option that overrides an earlier one."""
    return AddArgument(
        f"{OVERRIDE}={'.'.join(map(str, edit.path))}={edit.value if isinstance(edit.value, str) else json.dumps(edit.value)}"
    )


def _outputs(scope: Scope) -> list[Setting]:
    return [output for name in ("kafka", "elasticsearch") for output in enabled_output(scope.config.root, name)]


def _queue(scope: Scope) -> Setting:
    return next((output["queue"] for output in _outputs(scope) if output["queue"].exists), scope.config.root["queue"])


def enabled_output(root: Setting, name: str) -> list[Setting]:
    """Return the output of this kind if it is turned on."""
    return [output for output in [root["output"][name]] if output.exists and output["enabled"].flag(default=True)]


def _type(source: Setting) -> str:
    return source["type"].text() or "log"


def _patterns(source: Setting) -> list[str]:
    """Return an input's paths, or the folders to which `include_files` confines it."""
    starts = [re.fullmatch(r"\^(/[\w/-]+/)", text) for text in source["prospector"]["scanner"]["include_files"].texts()]
    if starts and all(starts):
        return [f"{start[1]}**" for start in starts if start]
    return [re.sub(r"\$\{[^}]*\}", "*", path) for path in source["paths"].texts("logs")]


def _keep_files_open(inputs: list[Setting]) -> list[ConfigEdit]:
    closes = [source["close"]["on_state_change"]["removed"] for source in inputs if _type(source) == "filestream"]
    return [edit for close in closes for edit in close.set(False, unless=not close.flag(default=True))]


def _disk_queue(scope: Scope, inputs: list[Setting], storage: Storage) -> Iterator[Fix]:
    config, root, outputs, queue = scope.config, scope.config.root, _outputs(scope), _queue(scope)
    size = queue["disk"]["max_size"].number(0)
    resized = scope.limit(queue["disk"]["max_size"], "1GB", unless=size >= DISK_BUFFER_BYTES_MIN)
    edits: list[Edit] = [*resized, *queue["mem"].remove()]
    notes = ["Every line is written to disk once more. With a full queue, Filebeat stops reading."]
    for preset in (output["preset"] for output in outputs if output["preset"].text() not in ("", "custom")):
        edits += preset.set("custom")
        notes.append(f"The preset `{preset.text()}` would replace the queue, so the output goes back to its own settings.")
    own_path = queue["disk"]["path"].state_path() if queue["disk"]["path"].text().startswith("/") else ""
    if moved := not storage.keeps(own_path or config.settings.state_folders[0]):
        if own_path:
            edits += queue["disk"]["path"].set(f"{storage.folder}/diskqueue")
        elif root.syntax.reader.options(*DATA_OPTIONS):
            edits.append(AddArgument(f"--path.data={storage.folder}"))
        else:
            edits += root["path"]["data"].set(storage.folder)
    if not edits:
        return
    edits += _keep_files_open(inputs)
    acks = [output["required_acks"] for output in enabled_output(root, "kafka")]  # The lab has one broker, and so no replica to lose.
    untested = tuple("output kafka: required_acks -1" for setting in acks if setting.text() != "-1")
    cause = "Filebeat stops reading when its queue in memory is full, and loses the lines whose file is gone before they are delivered."
    fix = Fix("disk-queue", OUTAGES, cause, tuple(edits), " ".join(notes), untested=untested)
    yield storage.provide(replace(fix, buffer_bytes=DISK_BUFFER_BYTES if resized else int(size)), needed=moved)


def _frequent_scan(scope: Scope, inputs: list[Setting]) -> Iterator[Fix]:
    """Yield the fix for the scan, which includes a shorter fingerprint if the user allows that."""
    edits: list[ConfigEdit] = []
    shorter: list[ConfigEdit] = []
    for source in inputs:
        scanner, is_filestream = source["prospector"]["scanner"], _type(source) == "filestream"
        interval, fingerprint = scanner["check_interval"] if is_filestream else source["scan_frequency"], scanner["fingerprint"]
        edits += interval.set("500ms", unless=interval.seconds(10) <= 0.5)
        if is_filestream and fingerprint["enabled"].flag(default=scope.has_version(FINGERPRINTS)):
            shorter += fingerprint["length"].set(64, unless=fingerprint["length"].number(1024) <= 64)
    cause = "Filebeat looks for new files only every few seconds, and a log that is deleted sooner is gone before that."
    scan = Fix(
        "frequent-scan", NEW_FILES, cause, (*edits, *_keep_files_open(inputs)), "A log that exists for less than 0.5 s can be missed."
    )
    cause, note = (
        "Filebeat ignores a file until it has 1,024 bytes.",
        "A new fingerprint length makes Filebeat send the existing files once more.",
    )
    version = FINGERPRINTS if scope.has_version(FINGERPRINTS) else ""
    if edits and shorter and "resend" in scope.allowed:
        yield replace(scan, edits=(*scan.edits, *shorter), note=f"{scan.note} {note}", choices=("resend",), version_min=version)
        return
    if edits:
        yield scan
    if shorter:
        yield Fix("short-fingerprint", ("short-lived-pods",), cause, tuple(shorter), note, ("resend",), version_min=version)


def _join_long_lines(inputs: list[Setting]) -> Iterator[Fix]:
    cause = "The runtime splits a line every 16 KB, and only the `container` parser joins the pieces."
    lacking = [one for one in inputs if _type(one) != "container" and all("container" not in parser.children for parser in one["parsers"])]
    if plain := [source for source in lacking if _type(source) == "filestream" and not source["parsers"].children]:
        edits = tuple(edit for source in plain for edit in source["parsers"].set([{"container": {"stream": "all"}}]))
        note = "The field `message` then has the line without the runtime's prefix. Check what reads it."
        yield Fix("join-long-lines", ("long-lines",), cause, edits, note)
    elif lacking:
        note = "Use a `filestream` input with `container` as its first parser, and adapt your other parsers to it."
        yield Fix("join-long-lines", ("long-lines",), cause, note=note, version_min=FILESTREAM_PARSERS, is_manual=True)
