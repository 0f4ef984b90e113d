"""Tells from a container's mounts, files and arguments whether it reads the pods' logs, and how."""

import re
from enum import IntEnum

from lab.logs.inputs.container import Container
from lab.logs.inputs.globs import is_within
from lab.logs.inputs.logs import NODE_LOG_FOLDERS, PODS_FOLDER
from lab.logs.inputs.programs import shipper_title

THROUGH_API = re.compile(r"(?m)^\s*loki\.source\.(?:kubernetes|podlogs)\s")
"""These components of Alloy follow the pods' logs through the API server."""
_ALLOY_COMPONENT = re.compile(r"(?m)^\s*(?:loki|otelcol|prometheus|pyroscope|beyla|discovery)\.[\w.]+ +\"\w+\" *\{")
_ALLOY_LOG_SOURCE = re.compile(r"(?m)^\s*(?:loki\.source\.(?:file|docker)\s|otelcol\.receiver\.file_?log|import\.|remotecfg)")
_ONE_READER_PER_POD = re.compile(
    r"spec\.nodeName|\bclustering\s*\{\s*enabled\s*=\s*true"
    r"|rule\s*\{(?=[^}]*__meta_kubernetes_pod_node_name)(?=[^}]*action\s*=\s*\"keep(?:equal)?\")"
)


class LogAccess(IntEnum):
    """Ranks the signs that a container reads the pods' logs."""

    NONE = 0
    WHOLE_NODE = 1
    """It mounts the node's root or /var, as exporters of metrics do."""
    LOG_FOLDER = 2
    """It mounts a folder of logs, as some other agents do too."""
    CERTAIN = 3


def log_access(container: Container) -> LogAccess:
    """Return how clearly a container shows that it reads the pods' logs."""
    text = settings_text(container)
    if THROUGH_API.search(text):
        return LogAccess.CERTAIN
    has_other_sources = "loki.source." in text or "loki.write" not in text
    if _ALLOY_COMPONENT.search(text) and has_other_sources and not _ALLOY_LOG_SOURCE.search(text):
        return LogAccess.NONE
    folders = _node_folders(container)
    has_log_folder = any(folder == "/var/log" or any(is_within(folder, logs) for logs in NODE_LOG_FOLDERS) for folder in folders)
    if not (has_log_folder or mounts_pod_logs(container)):
        return LogAccess.NONE
    if (has_log_folder and shipper_title(container.spec["image"])) or re.search(r"/log/(?:pods|containers)\b", text):
        return LogAccess.CERTAIN
    return LogAccess.LOG_FOLDER if has_log_folder else LogAccess.WHOLE_NODE


def mounts_pod_logs(container: Container) -> bool:
    """Return whether the container can see the pods' log files."""
    return any(f"{PODS_FOLDER}/".startswith(folder.rstrip("/") + "/") for folder in _node_folders(container))


def reads_through_api(container: Container) -> bool:
    """Return whether the container gets the pods' logs from the API server."""
    return bool(THROUGH_API.search(settings_text(container)))


def access_warnings(container: Container) -> list[str]:
    """Return what is wrong with the way in which a program, whose config the lab does not read, gets the logs."""
    if not reads_through_api(container):
        unmounted = f"The container does not mount the node's {PODS_FOLDER}. If it reads files, no line arrives."
        return [] if mounts_pod_logs(container) else [unmounted]
    if _ONE_READER_PER_POD.search(settings_text(container)):
        return []
    warning = (
        "Each Alloy reads the pods of all nodes through the API server, so each line is sent once per node, and the other instances "
        "hide the loss of one. Limit discovery.kubernetes with a field selector on spec.nodeName, or turn clustering on."
    )
    return [warning]


def settings_text(container: Container) -> str:
    """Return the container's mounted files without comments, and its arguments and plain variables, one on each line."""
    spec = container.spec
    lines = [line for file in container.find("/**") for line in file.lines() if not line.lstrip().startswith("//")]
    variables = [f"{entry['name']}={entry.get('value', '')}" for entry in spec.get("env", ())]
    return "\n".join([*lines, *spec.get("command", ()), *spec.get("args", ()), *variables])


def _node_folders(container: Container) -> list[str]:
    return [folder for path, _, _ in container.mounts() if (folder := container.node_path(path))]
