"""Makes sure that the shipper reads the logs of the lab's pods."""

import posixpath
import re
from functools import partial

from lab.core.formatting import join_with_and
from lab.logs.formats.settings import LogPath, Settings
from lab.logs.formats.text import mistake
from lab.logs.inputs.container import Container
from lab.logs.inputs.globs import fixed_folder, is_within, matches
from lab.logs.inputs.variables import POD_LOG_LINKS, POD_LOGS
from lab.logs.writer_pods import WriterPods

PODS_FOLDER, LINKS_FOLDER = "/var/log/pods", "/var/log/containers"
NODE_LOG_FOLDERS = (PODS_FOLDER, LINKS_FOLDER, "/var/lib/docker/containers")
"""The files in /var/log/containers are links to /var/log/pods, and with Docker those are links to its own folder."""
_POD = "app-5d9c7b6f4d-x7k2p"
_LAB_PATTERNS = {PODS_FOLDER: POD_LOGS, LINKS_FOLDER: f"{LINKS_FOLDER}/{POD_LOG_LINKS}"}


def connect_pod_logs(container: Container, settings: Settings, pods: WriterPods) -> list[LogPath]:
    """Return the paths that read the pods' logs. If none does, mount the logs at one of them, or widen its selection of pods."""
    if (key := settings.needed_annotation) and pods.annotations.get(key, "").lower() != "true":
        cause = f"it reads only pods with the annotation {key}, which the lab's pods lack"
        raise mistake(key, cause, f"in a shipper test, add --writer-annotation {key}=true; otherwise enable hints.default_config")
    matched = {path: folder for path in settings.log_paths if (folder := _matched_folder(container, path.pattern, pods.namespace))}
    reading = [path for path, folder in matched.items() if not _exclusion(path, folder, pods.namespace)]
    if matched:
        first = (reading or list(matched))[0]
        _check_readable(container, first, matched[first], pods)
        return reading
    for step in (partial(_select_lab_pods, container), partial(_mount_logs, container, settings)):
        for path in settings.log_paths:
            if step(path, pods):
                return [path]
    cause = f"it reads {join_with_and(list(dict.fromkeys(settings.log_patterns)))}, where the lab cannot put the logs of several pods"
    hint = namespace_option(container, settings.log_paths[0])
    raise mistake(settings.log_patterns[0], cause, hint or f"for the test, let it read {PODS_FOLDER}/*/*/*.log")


def skips_links(container: Container, path: LogPath, namespace: str) -> bool:
    """Return whether a path finds only links to the pods' logs, which its input does not follow."""
    folder = _matched_folder(container, path.pattern, namespace)
    return not path.filters.follows_links and (folder == LINKS_FOLDER or is_within(path.pattern, LINKS_FOLDER))


def matched_file(path: LogPath, namespace: str) -> str | None:
    """Return the name under which a path finds the log of one of the lab's pods, if that is known."""
    mounted = (f"{fixed_folder(path.pattern)}/{example}" for example in _examples(namespace).values())
    return next((file for file in (*writer_files(namespace), *mounted) if matches(path.pattern, file)), None)


def reads_writers(container: Container, path: LogPath, namespace: str) -> bool:
    """Return whether a path, as the user wrote it, reads the logs of the lab's pods in this namespace."""
    folder = _matched_folder(container, path.pattern, namespace)
    return folder is not None and not _exclusion(path, folder, namespace)


def writer_files(namespace: str) -> list[str]:
    """Return the paths under which a node has the log of one of the lab's pods."""
    return [f"{folder}/{example}" for folder, example in _examples(namespace).items()]


def _examples(namespace: str) -> dict[str, str]:
    """Return the log of one of the lab's pods, as it appears in each of the kubelet's folders."""
    return {
        PODS_FOLDER: f"{namespace}_{_POD}_0b5e7c1a-93d4-4f6e-8a27-c41d9e0f3b68/app/0.log",
        LINKS_FOLDER: f"{_POD}_{namespace}_app-{'0123456789abcdef' * 4}.log",
    }


def _matched_folder(container: Container, pattern: str, namespace: str) -> str | None:
    start = fixed_folder(pattern)
    for folder, example in _examples(namespace).items():
        on_node = container.node_path(start)
        through_mount = on_node is not None and matches(posixpath.join(on_node, posixpath.relpath(pattern, start)), f"{folder}/{example}")
        if through_mount or (matches(pattern, f"{folder}/{example}") and container.node_path(folder) == folder):
            return folder
    return None


def _exclusion(path: LogPath, folder: str, namespace: str) -> str | None:
    """Return the pattern by which this path's own input skips the pods' logs, if there is one."""
    file = f"{folder}/{_examples(namespace)[folder]}"
    return next((pattern for pattern in path.excluded if matches(pattern, file) or matches(pattern, posixpath.basename(file))), None)


def namespace_option(container: Container, path: LogPath) -> str:
    """Return the option with which the path would read the writers' logs, or an empty text. The candidates are the words in it."""
    for namespace in ["default", *re.findall(r"[a-z0-9]+(?:-[a-z0-9]+)*", path.pattern)]:
        if (folder := _matched_folder(container, path.pattern, namespace)) and not _exclusion(path, folder, namespace):
            return f"--writer-namespace {namespace}"
    return ""


def _check_readable(container: Container, path: LogPath, folder: str, pods: WriterPods) -> None:
    pattern = path.pattern
    if excluded := _exclusion(path, folder, pods.namespace):
        option = namespace_option(container, path)
        advice = f"in a shipper test, use {option}; otherwise remove that pattern" if option else "remove that pattern for the test"
        raise mistake(excluded, f"it skips {excluded}, and so the logs of the lab's pods ({pods.describe()})", advice)
    if folder == LINKS_FOLDER and container.node_path(PODS_FOLDER) != PODS_FOLDER:
        cause = f"the files in {LINKS_FOLDER} are links to {PODS_FOLDER}, which the container does not mount"
        raise mistake(pattern, cause, "mount the node's /var/log at /var/log")


def _select_lab_pods(container: Container, path: LogPath, pods: WriterPods) -> bool:
    """Replace a pattern that selects other pods in the kubelet's folders."""
    pattern = path.pattern
    folder = next((folder for folder in NODE_LOG_FOLDERS if is_within(pattern, folder)), None)
    if folder is None:
        return False
    folder = folder if folder in _LAB_PATTERNS else PODS_FOLDER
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
        _check_readable(container, path, folder, pods)
        sentence = f"The path {pattern} ({pattern.where}) selects other pods than the lab's, so it is replaced by {_LAB_PATTERNS[folder]}."
        option = namespace_option(container, path)
        container.draft.substitutions.append(sentence + (f" A shipper test keeps it with {option}." if option else ""))
    return bool(holders)


def _mount_logs(container: Container, settings: Settings, path: LogPath, pods: WriterPods) -> bool:
    """Mount one of the kubelet's folders at a pattern's own folder, if the pattern then matches the pods' logs."""
    pattern, start = path.pattern, fixed_folder(path.pattern)
    needed = [*settings.state_folders, *settings.state_files, *container.keys(), PODS_FOLDER, "/etc", "/usr"]
    fitting = [folder for folder, example in _examples(pods.namespace).items() if matches(pattern, f"{start}/{example}")]
    usable = [folder for folder in fitting if folder == PODS_FOLDER or path.filters.follows_links]
    if not usable or any(is_within(other, start) for other in needed):
        return False
    for target, folder in {start: usable[0], PODS_FOLDER: PODS_FOLDER}.items():
        if container.node_path(target) != folder:
            container.add_mount(target, {"hostPath": {"path": folder, "type": "DirectoryOrCreate"}}, readOnly=True)
    container.draft.substitutions.append(
        f"The node's {usable[0]} is mounted at {start}, so that the path {pattern} finds the pods' logs. "
        "Each line there starts with the container runtime's time and stream."
    )
    return True
