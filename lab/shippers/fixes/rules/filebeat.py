"""Finds the fixes for Filebeat."""

import re
from collections.abc import Collection, Iterator
from dataclasses import replace

from lab.logs.formats.filebeat import DATA_OPTIONS, FILE_INPUTS, INPUTS
from lab.logs.formats.tree import ConfigEdit, Setting
from lab.shippers.fixes.config import ShipperConfig
from lab.shippers.fixes.edits import AddArgument, Choice, Edit, Fix
from lab.shippers.fixes.rules.pod_logs import pod_log_inputs
from lab.shippers.fixes.rules.scenario_groups import NEW_FILES, OUTAGES, UPDATES_IN_OUTAGE
from lab.shippers.fixes.rules.storage import DISK_BUFFER_BYTES, DISK_BUFFER_BYTES_MIN, Storage, choose_storage


def find_fixes(config: ShipperConfig, allowed: Collection[Choice]) -> Iterator[Fix]:
    """Yield the fixes that this config lacks."""
    root = config.root
    files = [one for one in root[INPUTS] if _type(one) in FILE_INPUTS]
    inputs = pod_log_inputs(config.container, files, _patterns)
    storage = choose_storage(config, allowed, image_is_root=False)
    yield from _disk_queue(config, root, inputs, storage)
    if not storage.is_on_node:
        for fix in _disk_queue(config, root, inputs, choose_storage(config, ["root"], image_is_root=False)):
            cause = "The queue ends with the pod, so an update loses the waiting lines whose file is gone."
            yield from [replace(fix, name="state-on-node", scenarios=UPDATES_IN_OUTAGE, cause=cause)] if fix.choices else []
    yield from _frequent_scan(inputs, allowed)
    yield from _join_long_lines(inputs)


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


def _disk_queue(config: ShipperConfig, root: Setting, inputs: list[Setting], storage: Storage) -> Iterator[Fix]:
    kafka = enabled_output(root, "kafka")
    outputs = [*kafka, *enabled_output(root, "elasticsearch")]
    queue = next((output["queue"] for output in outputs if output["queue"].exists), root["queue"])
    size = queue["disk"]["max_size"].number(0)
    edits: list[Edit] = [*queue["disk"]["max_size"].set("1GB", unless=size >= DISK_BUFFER_BYTES_MIN), *queue["mem"].remove()]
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
    if acks := [edit for output in kafka for edit in output["required_acks"].set(-1, unless=output["required_acks"].text() == "-1")]:
        notes.append("Filebeat also waits for all replicas, which the lab cannot test with one broker.")
    edits += acks
    edits += [edit for output in outputs for edit in output["backoff"]["max"].set("10s", unless=output["backoff"]["max"].seconds(60) <= 10)]
    cause = "Filebeat stops reading when its queue in memory is full, and loses the lines whose file is gone before they are delivered."
    size = size if size >= DISK_BUFFER_BYTES_MIN else DISK_BUFFER_BYTES
    yield storage.provide(Fix("disk-queue", OUTAGES, cause, tuple(edits), " ".join(notes), buffer_bytes=int(size)), needed=moved)


def _frequent_scan(inputs: list[Setting], allowed: Collection[Choice]) -> Iterator[Fix]:
    """Yield the fix for the scan, which includes a shorter fingerprint if the user allows that."""
    edits: list[ConfigEdit] = []
    shorter: list[ConfigEdit] = []
    for source in inputs:
        scanner, is_filestream = source["prospector"]["scanner"], _type(source) == "filestream"
        interval, fingerprint = scanner["check_interval"] if is_filestream else source["scan_frequency"], scanner["fingerprint"]
        edits += interval.set("500ms", unless=interval.seconds(10) <= 0.5)
        if is_filestream and fingerprint["enabled"].flag(default=True):
            shorter += fingerprint["length"].set(64, unless=fingerprint["length"].number(1024) <= 64)
    cause = "Filebeat looks for new files only every few seconds, and a log that is deleted sooner is gone before that."
    scan = Fix(
        "frequent-scan", NEW_FILES, cause, (*edits, *_keep_files_open(inputs)), "A log that exists for less than 0.5 s can be missed."
    )
    cause, note = (
        "Filebeat ignores a file until it has 1,024 bytes.",
        "A new fingerprint length makes Filebeat send the existing files once more.",
    )
    if edits and shorter and "resend" in allowed:
        yield replace(scan, edits=(*scan.edits, *shorter), note=f"{scan.note} {note}", choices=("resend",))
        return
    if edits:
        yield scan
    if shorter:
        yield Fix("short-fingerprint", ("short-lived-pods",), cause, tuple(shorter), note, ("resend",))


def _join_long_lines(inputs: list[Setting]) -> Iterator[Fix]:
    cause = "The runtime splits a line every 16 KB, and only the `container` parser joins the pieces."
    lacking = [one for one in inputs if _type(one) != "container" and all("container" not in parser.children for parser in one["parsers"])]
    if plain := [source for source in lacking if _type(source) == "filestream" and not source["parsers"].children]:
        edits = tuple(edit for source in plain for edit in source["parsers"].set([{"container": {"stream": "all"}}]))
        note = "The field `message` then has the line without the runtime's prefix. Check what reads it."
        yield Fix("join-long-lines", ("long-lines",), cause, edits, note)
    elif lacking:
        note = "Use a `filestream` input with `container` as its first parser, and adapt your other parsers to it."
        yield Fix("join-long-lines", ("long-lines",), cause, note=note)
