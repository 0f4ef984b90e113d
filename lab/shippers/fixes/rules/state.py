"""Renames the state that a config keeps in a shared folder of the node, so that copies of a shipper do not use the same files."""

import posixpath
from collections.abc import Iterator

from lab.core.errors import Refused
from lab.logs.formats.filebeat import DATA_OPTIONS
from lab.logs.formats.tree import ConfigEdit, Setting
from lab.logs.inputs.globs import is_within
from lab.logs.inputs.pod import state_on_node
from lab.shippers.fixes.config import ShipperConfig
from lab.shippers.fixes.rules.fluent_bit_pipeline import read_pipeline
from lab.shippers.fixes.rules.otel_collector import storage_folder
from lab.shippers.fixes.rules.otel_collector_pipeline import kind


def separate_state(config: ShipperConfig, suffix: str) -> list[ConfigEdit]:
    """Return the edits that add the suffix to each file, and a subfolder of that name to each folder, in a shared folder such as /var/log.

    State in a hostPath volume of its own stays as it is.

    Raises:
        Refused: the command line names such a folder.
    """
    programs = {"fluent-bit": _fluent_bit, "otel-collector": _otel_collector, "filebeat": _filebeat}
    return list(programs[config.program](config, suffix)) if config.program in programs else []


def _is_shared(config: ShipperConfig, path: str) -> bool:
    container = config.container
    on_node = container.node_path(container.mount_of(path)[0]) if path and container.node_path(path) else None
    return on_node is not None and not any(is_within(on_node, own) for own in state_on_node(container, config.settings))


def _subfolder(config: ShipperConfig, folder: Setting, suffix: str, default: str = "") -> list[ConfigEdit]:
    """Return the edit for a shared folder. The old folder is still created, so other files in it keep their place."""
    return folder.set(posixpath.join(str(folder.value or default), suffix), unless=not _is_shared(config, folder.state_path() or default))


def _fluent_bit(config: ShipperConfig, suffix: str) -> Iterator[ConfigEdit]:
    pipeline = read_pipeline(config)
    yield from _subfolder(config, pipeline.service["storage.path"], suffix)
    for database in (source["db"] for source in pipeline.inputs if _is_shared(config, source["db"].state_path())):
        name = str(database.value)
        yield from database.set(f"{name.removesuffix('.db')}-{suffix}.db")


def _otel_collector(config: ShipperConfig, suffix: str) -> Iterator[ConfigEdit]:
    for name, extension in config.root["extensions"].children.items():
        if kind(name) == "file_storage":
            edits = _subfolder(config, extension["directory"], suffix, storage_folder(extension))
            edits += _subfolder(config, extension["compaction"]["directory"], suffix)
            yield from edits + extension["create_directory"].set(True, unless=not edits or extension["create_directory"].flag())


def _filebeat(config: ShipperConfig, suffix: str) -> Iterator[ConfigEdit]:
    root = config.root
    folder = config.settings.state_folders[0]
    if _is_shared(config, folder):
        if root.syntax.reader.options(*DATA_OPTIONS):
            cause = f"the option --path.data names {folder}, which is in a shared folder of the node"
            raise Refused(f"give each copy of {config.container.draft.label} its own state", cause, "set `path.data` in the config file")
        yield from root["path"]["data"].set(posixpath.join(folder, suffix))
    queues = [root["queue"], *(output["queue"] for output in root["output"])]
    for path in (root["filebeat"]["registry"]["path"], *(queue["disk"]["path"] for queue in queues)):
        yield from _subfolder(config, path, suffix) if path.text().startswith("/") else []
