"""Tells from a container's mounts, files and arguments whether it reads the pods' logs, and how.

A chart may have several DaemonSets, such as an exporter of metrics beside the shipper. These signs
tell them apart without parsing their configs.
"""

import re
from enum import IntEnum

from lab.deployments.formats.text import Text, TextFile
from lab.deployments.inputs.coverage.writer_logs import NODE_LOG_FOLDERS, PODS_FOLDER
from lab.deployments.inputs.discovery.programs import shipper_title
from lab.deployments.inputs.objects.container import Container
from lab.deployments.inputs.objects.globs import is_within

# The config of Grafana Alloy consists of components, such as `loki.write "default" {`.
_ALLOY_COMPONENT = re.compile(
    r"(?m)^\s*(?:loki|otelcol|prometheus|pyroscope|beyla|discovery)\.[\w.]+ +\"\w+\" *\{"
)
_ALLOY_LOG_SOURCE = re.compile(
    r"(?m)^\s*(?:loki\.source\.(?:file|docker)\s|otelcol\.receiver\.file_?log|import\.|remotecfg)"
)
"""These components read log files, or load further config that the lab cannot see."""
ALLOY_API_SOURCE = re.compile(r"(?m)^\s*loki\.source\.(?:kubernetes|podlogs)\s")
"""These components follow the pods' logs through the API server."""

# With any of these, each instance of Alloy reads only some of the pods.
_ALLOY_NODE_SELECTOR = re.compile(r"spec\.nodeName")  # field = "spec.nodeName=" + ...
_ALLOY_CLUSTERING = re.compile(r"\bclustering\s*\{\s*enabled\s*=\s*true")
_ALLOY_NODE_RULE = re.compile(
    r"rule\s*\{"  # A relabeling rule that has, in any order,
    r"(?=[^}]*__meta_kubernetes_pod_node_name)"  # the node's name as its source label,
    r"(?=[^}]*action\s*=\s*\"keep(?:equal)?\")"  # and `action = "keep"`.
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
    if ALLOY_API_SOURCE.search(text):
        return LogAccess.CERTAIN
    if _is_alloy_for_other_data(text):
        return LogAccess.NONE

    mounts_log_folder = any(map(_is_log_folder, _node_folders(container)))
    mounts_folder_above_logs = not mounts_log_folder and mounts_pod_logs(container)
    is_known_shipper = bool(shipper_title(container.spec["image"]))
    config_names_pod_logs = bool(re.search(r"/log/(?:pods|containers)\b", text))

    if mounts_log_folder:
        is_certain = is_known_shipper or config_names_pod_logs
        return LogAccess.CERTAIN if is_certain else LogAccess.LOG_FOLDER
    if mounts_folder_above_logs:
        return LogAccess.CERTAIN if config_names_pod_logs else LogAccess.WHOLE_NODE
    return LogAccess.NONE


def mounts_pod_logs(container: Container) -> bool:
    """Return whether the container can see the pods' log files."""
    return any(is_within(PODS_FOLDER, folder=mounted) for mounted in _node_folders(container))


def reads_through_api(container: Container) -> bool:
    """Return whether the container gets the pods' logs from the API server."""
    return bool(ALLOY_API_SOURCE.search(settings_text(container)))


def access_warning(container: Container) -> str | None:
    """Return a warning if the container will send each line several times, or none at all."""
    text = settings_text(container)
    uses_api = ALLOY_API_SOURCE.search(text)
    limits = (_ALLOY_NODE_SELECTOR, _ALLOY_CLUSTERING, _ALLOY_NODE_RULE)
    if uses_api and not any(limit.search(text) for limit in limits):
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
    """Return the container's mounted files, its arguments and its literal `env` as one text."""
    lines = [line for file in container.files() for line in code_lines(file)]
    env = container.spec.get("env", ())
    variables = [f"{entry['name']}={entry.get('value', '')}" for entry in env]
    return "\n".join([*lines, *container.command_line, *variables])


def code_lines(file: TextFile) -> list[Text]:
    """Return a file's lines without `#` comments, which `lines` skips, or Alloy's `//` comments."""
    return [line for line in file.lines() if not line.lstrip().startswith("//")]


def _is_alloy_for_other_data(text: str) -> bool:
    if not _ALLOY_COMPONENT.search(text) or _ALLOY_LOG_SOURCE.search(text):
        return False

    # No source reads log files. But a config that writes to Loki without any source is unclear.
    has_other_sources = "loki.source." in text
    writes_to_loki = "loki.write" in text
    return has_other_sources or not writes_to_loki


def _is_log_folder(path: str) -> bool:
    return path == "/var/log" or any(is_within(path, folder=logs) for logs in NODE_LOG_FOLDERS)


def _node_folders(container: Container) -> list[str]:
    folders = [container.node_path(mount.path) for mount in container.mounts()]
    return [folder for folder in folders if folder]
