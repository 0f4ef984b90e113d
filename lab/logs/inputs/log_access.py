"""Tells from a container's mounts, files and arguments whether it reads the pods' logs, and how.

A chart may have several DaemonSets, such as an exporter of metrics beside the shipper. These signs
tell them apart without parsing their configs.
"""

import re
from enum import IntEnum

from lab.logs.formats.text import Text, TextFile
from lab.logs.inputs.container import Container
from lab.logs.inputs.globs import is_within
from lab.logs.inputs.logs import NODE_LOG_FOLDERS, PODS_FOLDER
from lab.logs.inputs.programs import shipper_title

# The config of Grafana Alloy consists of components, such as `loki.write "default" {`.
_ALLOY_COMPONENT = re.compile(
    r"(?m)^\s*(?:loki|otelcol|prometheus|pyroscope|beyla|discovery)\.[\w.]+ +\"\w+\" *\{"
)
_ALLOY_LOG_SOURCE = re.compile(
    r"(?m)^\s*(?:loki\.source\.(?:file|docker)\s|otelcol\.receiver\.file_?log|import\.|remotecfg)"
)
"""These components read log files, or load further config that the lab cannot see."""
THROUGH_API = re.compile(r"(?m)^\s*loki\.source\.(?:kubernetes|podlogs)\s")
"""These components follow the pods' logs through the API server."""
_ONE_READER_PER_POD = re.compile(
    r"spec\.nodeName"  # A field selector,
    r"|\bclustering\s*\{\s*enabled\s*=\s*true"  # clustering,
    # or a relabeling rule that keeps the pods of one node.
    r"|rule\s*\{(?=[^}]*__meta_kubernetes_pod_node_name)(?=[^}]*action\s*=\s*\"keep(?:equal)?\")"
)


class LogAccess(IntEnum):
    """Ranks the signs that a container reads the pods' logs."""

    NONE = 0
    WHOLE_NODE = 1  # It mounts the node's root or /var, as exporters of metrics do.
    LOG_FOLDER = 2  # It mounts a folder of logs, as some other agents do too.
    CERTAIN = 3  # The image is a known shipper's, or the config shows that it reads them.


def log_access(container: Container) -> LogAccess:
    """Return how clearly a container shows that it reads the pods' logs."""
    text = settings_text(container)
    if THROUGH_API.search(text):
        return LogAccess.CERTAIN
    if _is_alloy_without_log_source(text):
        return LogAccess.NONE

    has_log_folder = any(map(_is_log_folder, _node_folders(container)))
    if not has_log_folder and not mounts_pod_logs(container):
        return LogAccess.NONE

    is_known_shipper = has_log_folder and shipper_title(container.spec["image"])
    if is_known_shipper or re.search(r"/log/(?:pods|containers)\b", text):
        return LogAccess.CERTAIN
    return LogAccess.LOG_FOLDER if has_log_folder else LogAccess.WHOLE_NODE


def mounts_pod_logs(container: Container) -> bool:
    """Return whether the container can see the pods' log files."""
    return any(is_within(PODS_FOLDER, folder) for folder in _node_folders(container))


def reads_through_api(container: Container) -> bool:
    """Return whether the container gets the pods' logs from the API server."""
    return bool(THROUGH_API.search(settings_text(container)))


def access_warning(container: Container) -> str | None:
    """Return a warning if the container will send each line several times, or none at all."""
    text = settings_text(container)
    uses_api = THROUGH_API.search(text)
    if uses_api and not _ONE_READER_PER_POD.search(text):
        return (
            "Each Alloy reads the pods of all nodes through the API server, so each line is "
            "sent once per node, and the other instances hide the loss of one. "
            "Limit discovery.kubernetes with a field selector on spec.nodeName, "
            "or turn clustering on."
        )
    if not uses_api and not mounts_pod_logs(container):
        return (
            f"The container does not mount the node's {PODS_FOLDER}. "
            "If it reads files, no line arrives."
        )
    return None


def settings_text(container: Container) -> str:
    """Return the container's mounted files, arguments and plain variables as one text to search."""
    lines = [line for file in container.files() for line in code_lines(file)]
    env = container.spec.get("env", ())
    variables = [f"{entry['name']}={entry.get('value', '')}" for entry in env]
    return "\n".join([*lines, *container.command_line, *variables])


def code_lines(file: TextFile) -> list[Text]:
    """Return a file's lines without comments, which in Alloy's configs start with `//`."""
    return [line for line in file.lines() if not line.lstrip().startswith("//")]


def _is_alloy_without_log_source(text: str) -> bool:
    if not _ALLOY_COMPONENT.search(text) or _ALLOY_LOG_SOURCE.search(text):
        return False
    # A config that writes to Loki without naming any source is not ruled out.
    return "loki.source." in text or "loki.write" not in text


def _is_log_folder(folder: str) -> bool:
    return folder == "/var/log" or any(is_within(folder, logs) for logs in NODE_LOG_FOLDERS)


def _node_folders(container: Container) -> list[str]:
    folders = [container.node_path(mount.path) for mount in container.mounts()]
    return [folder for folder in folders if folder]
