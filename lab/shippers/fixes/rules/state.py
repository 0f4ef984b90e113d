"""Gives each copy of a shipper its own offsets and buffers in a shared folder such as /var/log.

The lab tests a patch by running copies of the shipper side by side on the same nodes. They must not
use each other's *state*. A hostPath that holds only state needs no edit here, because
`lab.shippers.fixes.copies` renames that volume.
"""

import posixpath
from collections.abc import Iterator

from lab.core.errors import Refused
from lab.deployments.formats.filebeat import DATA_OPTIONS
from lab.deployments.formats.tree import ConfigEdit, Setting
from lab.deployments.inputs.adaptation.pod import state_on_node
from lab.deployments.inputs.objects.globs import is_within
from lab.shippers.fixes.config import ShipperConfig
from lab.shippers.fixes.rules.fluent_bit_pipeline import read_pipeline
from lab.shippers.fixes.rules.otel_collector_pipeline import storage_folder, type_of


def separate_state(config: ShipperConfig, suffix: str) -> list[ConfigEdit]:
    """Return the edits that give each shared file a suffix, and each shared folder a subfolder.

    With the suffix "patched", /var/log/tail.db becomes /var/log/tail-patched.db, and the folder
    /var/log/buffer becomes /var/log/buffer/patched.

    Raises:
        Refused: the command line names such a folder.
    """
    match config.program:
        case "fluent-bit":
            return list(_fluent_bit_edits(config, suffix))
        case "otel-collector":
            return list(_collector_edits(config, suffix))
        case "filebeat":
            return list(_filebeat_edits(config, suffix))
    return []


def _is_shared(config: ShipperConfig, path: str) -> bool:
    """Return whether a path of the container is in a hostPath that is not the shipper's own."""
    container = config.container
    if not path or not container.node_path(path):
        return False

    mount_on_node = container.node_path(container.mount_of(path).path)
    if mount_on_node is None:
        return False
    own_node_folders = state_on_node(container, config.settings)
    return not any(is_within(mount_on_node, folder) for folder in own_node_folders)


def _subfolder_edits(
    config: ShipperConfig, folder: Setting, suffix: str, default: str = ""
) -> list[ConfigEdit]:
    if not _is_shared(config, folder.state_path() or default):
        return []
    # Unlike a renamed folder, a subfolder still creates the old one, in which the config may keep
    # other files. The path is extended as it is written, so that its variables stay.
    return folder.set(posixpath.join(str(folder.value or default), suffix))


def _fluent_bit_edits(config: ShipperConfig, suffix: str) -> Iterator[ConfigEdit]:
    pipeline = read_pipeline(config)
    yield from _subfolder_edits(config, pipeline.service["storage.path"], suffix)

    for source in pipeline.inputs:
        database = source["db"]
        if _is_shared(config, database.state_path()):
            stem = str(database.value).removesuffix(".db")
            yield from database.set(f"{stem}-{suffix}.db")


def _collector_edits(config: ShipperConfig, suffix: str) -> Iterator[ConfigEdit]:
    for name, extension in config.root["extensions"].children.items():
        if type_of(name) != "file_storage":
            continue
        default = storage_folder(extension)
        edits = _subfolder_edits(config, extension["directory"], suffix, default)
        edits += _subfolder_edits(config, extension["compaction"]["directory"], suffix)
        if edits and not extension["create_directory"].flag():
            edits += extension["create_directory"].set(True)
        yield from edits


def _filebeat_edits(config: ShipperConfig, suffix: str) -> Iterator[ConfigEdit]:
    root = config.root
    data_folder = config.settings.state_folders[0]  # Filebeat's `path.data` always comes first.
    if _is_shared(config, data_folder):
        if root.syntax.reader.argument_values(*DATA_OPTIONS):
            raise Refused(
                f"give each copy of {config.container.draft.label} its own state",
                f"the option --path.data names {data_folder}, "
                "which is in a shared folder of the node",
                "set `path.data` in the config file",
            )
        yield from root["path"]["data"].set(posixpath.join(data_folder, suffix))

    queues = [root["queue"], *(output["queue"] for output in root["output"])]
    folders = [root["filebeat"]["registry"]["path"], *(queue["disk"]["path"] for queue in queues)]
    for folder in folders:
        if folder.text().startswith("/"):  # A relative path has moved with the data folder.
            yield from _subfolder_edits(config, folder, suffix)
