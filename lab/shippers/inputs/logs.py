"""Makes sure that the shipper reads the logs of the lab's pods."""

import posixpath

from lab.core.formatting import join_with_and
from lab.shippers.formats.settings import Settings
from lab.shippers.formats.text import Text, mistake
from lab.shippers.inputs.container import Container
from lab.shippers.inputs.globs import fixed_folder, is_within, matches
from lab.shippers.inputs.variables import POD_LOGS

PODS_FOLDER, LINKS_FOLDER = "/var/log/pods", "/var/log/containers"
NODE_LOG_FOLDERS = (PODS_FOLDER, LINKS_FOLDER, "/var/lib/docker/containers")
"""The files in /var/log/containers are links to /var/log/pods, and with Docker those are links to its own folder."""
_POD = "app-5d9c7b6f4d-x7k2p"
_EXAMPLES = {
    PODS_FOLDER: f"lab_{_POD}_0b5e7c1a-93d4-4f6e-8a27-c41d9e0f3b68/app/0.log",
    LINKS_FOLDER: f"{_POD}_lab_app-{'0123456789abcdef' * 4}.log",
}
"""This has the log of one of the lab's pods, as it appears in each of the kubelet's folders."""
_LAB_PATTERNS = {PODS_FOLDER: POD_LOGS, LINKS_FOLDER: f"{LINKS_FOLDER}/app-*_lab_app-*.log"}


def connect_pod_logs(container: Container, settings: Settings) -> None:
    """Check that a file input matches the pods' logs. If none does, mount the logs at its path, or widen its selection of pods."""
    for pattern in settings.log_patterns:
        if (folder := _matched_folder(container, pattern)) is not None:
            _check_readable(container, settings, pattern, folder)
            return
    for step in (_select_lab_pods, _mount_logs):
        if any(step(container, settings, pattern) for pattern in settings.log_patterns):
            return
    first = settings.log_patterns[0]
    cause = f"it reads {join_with_and(list(dict.fromkeys(settings.log_patterns)))}, where the lab cannot put the logs of several pods"
    raise mistake(first, cause, f"for the test, let it read {PODS_FOLDER}/*/*/*.log")


def _matched_folder(container: Container, pattern: str) -> str | None:
    start = fixed_folder(pattern)
    for folder, example in _EXAMPLES.items():
        on_node = container.node_path(start)
        through_mount = on_node is not None and matches(posixpath.join(on_node, posixpath.relpath(pattern, start)), f"{folder}/{example}")
        if through_mount or (matches(pattern, f"{folder}/{example}") and container.node_path(folder) == folder):
            return folder
    return None


def _check_readable(container: Container, settings: Settings, pattern: Text, folder: str) -> None:
    path = f"{folder}/{_EXAMPLES[folder]}"
    for excluded in settings.excluded_patterns:
        if matches(excluded, path) or matches(excluded, posixpath.basename(path)):
            cause = f"it skips {excluded}, and so the logs of the lab's pods (namespace lab, pods app-*, container app)"
            raise mistake(excluded, cause, "remove that pattern for the test")
    if folder == LINKS_FOLDER and container.node_path(PODS_FOLDER) != PODS_FOLDER:
        cause = f"the files in {LINKS_FOLDER} are links to {PODS_FOLDER}, which the container does not mount"
        raise mistake(pattern, cause, "mount the node's /var/log at /var/log")
    if folder == LINKS_FOLDER and not settings.follows_links:
        settings.warnings.append(f"The files in {LINKS_FOLDER} are links, and the input ({pattern.where}) skips links. Turn on `symlinks`.")


def _select_lab_pods(container: Container, settings: Settings, pattern: Text) -> bool:
    """Replace a pattern that selects other pods in the kubelet's folders."""
    folder = next((folder for folder in NODE_LOG_FOLDERS if is_within(pattern, folder)), None)
    if folder is None:
        return False
    folder = folder if folder in _EXAMPLES else PODS_FOLDER
    if container.node_path(folder) != folder:
        raise mistake(
            pattern, f"it reads {pattern}, but the container does not mount that folder of the node", f"add a hostPath for {folder}"
        )
    if is_within(pattern, NODE_LOG_FOLDERS[2]):
        cause = f"it reads Docker's JSON files in {NODE_LOG_FOLDERS[2]}, and the lab's nodes run containerd"
        raise mistake(pattern, cause, f"let it read {LINKS_FOLDER}/*.log, and parse the lines as CRI")
    holders = [key for key in container.keys().values() if pattern in container.entries(key.kind, key.name).get(key.key, "")]
    for key in holders:
        container.store(key, container.entries(key.kind, key.name)[key.key].replace(pattern, _LAB_PATTERNS[folder]))
    if holders:
        _check_readable(container, settings, pattern, folder)
        sentence = f"The path {pattern} ({pattern.where}) selects other pods than the lab's, so it is replaced by {_LAB_PATTERNS[folder]}."
        container.draft.substitutions.append(sentence)
    return bool(holders)


def _mount_logs(container: Container, settings: Settings, pattern: Text) -> bool:
    """Mount one of the kubelet's folders at a pattern's own folder, if the pattern then matches the pods' logs."""
    start = fixed_folder(pattern)
    needed = [*settings.state_folders, *settings.state_files, *container.keys(), PODS_FOLDER, "/etc", "/usr"]
    fitting = [folder for folder, example in _EXAMPLES.items() if matches(pattern, f"{start}/{example}")]
    usable = [folder for folder in fitting if folder == PODS_FOLDER or settings.follows_links]
    if not usable or any(is_within(path, start) for path in needed):
        return False
    for path, folder in {start: usable[0], PODS_FOLDER: PODS_FOLDER}.items():
        if container.node_path(path) != folder:
            container.add_mount(path, {"hostPath": {"path": folder, "type": "DirectoryOrCreate"}}, readOnly=True)
    container.draft.substitutions.append(
        f"The node's {usable[0]} is mounted at {start}, so that the path {pattern} finds the pods' logs. "
        "Each line there starts with the container runtime's time and stream."
    )
    return True
