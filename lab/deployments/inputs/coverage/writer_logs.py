"""Makes sure that the shipper reads the logs of the *writers*, the pods that write a test's lines.

No writer exists yet when an input is loaded. So a config's patterns are matched against the name
that a writer's log would have in each of the kubelet's folders. If none matches, the lab replaces
a pattern that selects other pods, or else mounts the logs where a pattern looks for files.
"""

import posixpath
import re

from lab.core.formatting import join_with_and
from lab.deployments.formats.settings import LogPath, Settings
from lab.deployments.formats.text import mistake
from lab.deployments.inputs.objects.container import Container, node_folder_volume
from lab.deployments.inputs.objects.globs import fixed_folder, is_within, matches
from lab.deployments.inputs.objects.stand_in_values import POD_LOG_LINKS, POD_LOGS
from lab.deployments.writer_pods import WriterPods

PODS_FOLDER = "/var/log/pods"
LINKS_FOLDER = "/var/log/containers"
_DOCKER_FOLDER = "/var/lib/docker/containers"
NODE_LOG_FOLDERS = (PODS_FOLDER, LINKS_FOLDER, _DOCKER_FOLDER)
"""`LINKS_FOLDER` has symlinks into `PODS_FOLDER`. With Docker, those lead on to Docker's folder."""

_EXAMPLE_POD = "app-5d9c7b6f4d-x7k2p"
_PATTERN_BY_FOLDER = {PODS_FOLDER: POD_LOGS, LINKS_FOLDER: f"{LINKS_FOLDER}/{POD_LOG_LINKS}"}


def connect_pod_logs(
    container: Container, settings: Settings, writers: WriterPods
) -> list[LogPath]:
    """Return the paths that read the writers' logs. If none does, change the config or the pod."""
    _require_annotation(settings, writers)

    folder_by_path = {}
    for path in settings.log_paths:
        if folder := _matched_folder(container, path.pattern, writers.namespace):
            folder_by_path[path] = folder
    if not folder_by_path:
        return [_redirect_a_path(container, settings, writers)]

    # A path whose pattern matches may still exclude the writers.
    reading = [path for path in folder_by_path if reads_writers(container, path, writers.namespace)]
    if not reading:
        first_path, folder = next(iter(folder_by_path.items()))
        _refuse_exclusion(container, first_path, folder, writers)
    _require_link_targets(container, reading[0], folder_by_path[reading[0]])
    return reading


def reads_writers(container: Container, path: LogPath, namespace: str) -> bool:
    """Return whether a path, as the user wrote it, reads the logs of writers in this namespace."""
    folder = _matched_folder(container, path.pattern, namespace)
    return folder is not None and not _excluding_pattern(path, folder, namespace)


def skips_links(container: Container, path: LogPath, namespace: str) -> bool:
    """Return whether a path finds only links to the logs, which its input does not follow."""
    folder = _matched_folder(container, path.pattern, namespace)
    finds_links = folder == LINKS_FOLDER or is_within(path.pattern, LINKS_FOLDER)
    return finds_links and not path.filters.follows_links


def namespace_option(container: Container, path: LogPath) -> str | None:
    """Try each word of a path as the writers' namespace, and return the option for one that works.

    For example, /var/log/pods/shop_*/*/*.log gives `--writer-namespace shop`.
    """
    for namespace in ["default", *re.findall(r"[a-z0-9]+(?:-[a-z0-9]+)*", path.pattern)]:
        if reads_writers(container, path, namespace):
            return f"--writer-namespace {namespace}"
    return None


def matched_file(path: LogPath, namespace: str) -> str | None:
    """Return the name under which a path finds a writer's log, if that is known."""
    start = fixed_folder(path.pattern)
    if_mounted = [f"{start}/{log}" for log in _example_logs(namespace).values()]
    files = [*writer_files(namespace), *if_mounted]
    return next((file for file in files if matches(path.pattern, file)), None)


def writer_files(namespace: str) -> list[str]:
    """Return the paths of a writer's log on a node: first the file, and then the link to it."""
    return [f"{folder}/{log}" for folder, log in _example_logs(namespace).items()]


def _require_annotation(settings: Settings, writers: WriterPods) -> None:
    """Refuse writers without the annotation that a config demands, as Filebeat's hints can."""
    key = settings.needed_annotation
    if key and writers.annotations.get(key, "").lower() != "true":
        raise mistake(
            key,
            f"it reads only pods with the annotation {key}, which the lab's pods lack",
            f"in a shipper test, add --writer-annotation {key}=true; "
            "otherwise enable hints.default_config",
        )


def _redirect_a_path(container: Container, settings: Settings, writers: WriterPods) -> LogPath:
    """Make one of the config's paths find the writers' logs, and return it."""
    for path in settings.log_paths:
        if _try_replacing_pattern(container, path, writers):
            return path
    for path in settings.log_paths:
        if _try_mounting_logs(container, settings, path, writers):
            return path

    patterns = join_with_and(list(dict.fromkeys(settings.log_patterns)))
    cause = f"it reads {patterns}, where the lab cannot put the logs of several pods"
    advice = f"for the test, let it read {PODS_FOLDER}/*/*/*.log"
    if option := namespace_option(container, settings.log_paths[0]):
        advice = f"in a shipper test, use {option}; otherwise let it read {PODS_FOLDER}/*/*/*.log"
    raise mistake(settings.log_patterns[0], cause, advice)


def _example_logs(namespace: str) -> dict[str, str]:
    """Return the name of a writer's log within each of the kubelet's folders."""
    pod_uid = "0b5e7c1a-93d4-4f6e-8a27-c41d9e0f3b68"
    container_id = "0123456789abcdef" * 4
    return {
        PODS_FOLDER: f"{namespace}_{_EXAMPLE_POD}_{pod_uid}/app/0.log",
        LINKS_FOLDER: f"{_EXAMPLE_POD}_{namespace}_app-{container_id}.log",
    }


def _matched_folder(container: Container, pattern: str, namespace: str) -> str | None:
    """Return the kubelet's folder in which a pattern finds a writer's log, through the mounts."""
    pattern_on_node = _pattern_on_node(container, pattern)
    for folder, log in _example_logs(namespace).items():
        file = f"{folder}/{log}"
        if pattern_on_node and matches(pattern_on_node, file):
            return folder
        # The pattern may also start above the mount, as /var/**/*.log does.
        if matches(pattern, file) and _is_mounted_at_same_path(container, folder):
            return folder
    return None


def _pattern_on_node(container: Container, pattern: str) -> str | None:
    """Translate a pattern: with the node's /var/log at /host, /host/a/** gives /var/log/a/**."""
    start = fixed_folder(pattern)
    start_on_node = container.node_path(start)
    if not start_on_node:
        return None
    return posixpath.join(start_on_node, posixpath.relpath(pattern, start))


def _is_mounted_at_same_path(container: Container, node_folder: str) -> bool:
    return container.node_path(node_folder) == node_folder


def _excluding_pattern(path: LogPath, folder: str, namespace: str) -> str | None:
    """Return the pattern by which a path's own input skips the writers' logs, if there is one."""
    file = f"{folder}/{_example_logs(namespace)[folder]}"
    for pattern in path.excluded:
        if matches(pattern, file) or matches(pattern, posixpath.basename(file)):
            return pattern
    return None


def _refuse_exclusion(
    container: Container, path: LogPath, folder: str, writers: WriterPods
) -> None:
    """Raise an error if the input of this path excludes the writers' logs in a folder."""
    if excluding := _excluding_pattern(path, folder, writers.namespace):
        cause = f"it skips {excluding}, and so the logs of the lab's pods ({writers.describe()})"
        advice = "remove that pattern for the test"
        if option := namespace_option(container, path):
            advice = f"in a shipper test, use {option}; otherwise remove that pattern"
        raise mistake(excluding, cause, advice)


def _require_link_targets(container: Container, path: LogPath, folder: str) -> None:
    if folder == LINKS_FOLDER and not _is_mounted_at_same_path(container, PODS_FOLDER):
        cause = (
            f"the files in {LINKS_FOLDER} are links to {PODS_FOLDER}, "
            "which the container does not mount"
        )
        raise mistake(path.pattern, cause, "mount the node's /var/log at /var/log")


def _try_replacing_pattern(container: Container, path: LogPath, writers: WriterPods) -> bool:
    """Replace a pattern for other pods' logs by the writers'. Return whether the config had one.

    Raises:
        Refused: the shipper could not read the writers' logs even with the new pattern.
    """
    pattern = path.pattern
    if not any(is_within(pattern, folder) for folder in NODE_LOG_FOLDERS):
        return False

    folder = LINKS_FOLDER if is_within(pattern, LINKS_FOLDER) else PODS_FOLDER
    _refuse_unreachable_folder(container, pattern, folder)
    keys = [key for key in container.keys_by_path().values() if pattern in container.text_of(key)]
    if not keys:
        return False

    # Only the pattern changes, so the input's exclusions still apply.
    _refuse_exclusion(container, path, folder, writers)
    _require_link_targets(container, path, folder)
    replacement = _PATTERN_BY_FOLDER[folder]
    for key in keys:
        container.store(key, container.text_of(key).replace(pattern, replacement))

    sentence = (
        f"The path {pattern} ({pattern.where}) selects other pods than the lab's, "
        f"so it is replaced by {replacement}."
    )
    if option := namespace_option(container, path):
        sentence += f" A shipper test keeps it with {option}."
    container.draft.substitutions.append(sentence)
    return True


def _refuse_unreachable_folder(container: Container, pattern: str, folder: str) -> None:
    if not _is_mounted_at_same_path(container, folder):
        cause = f"it reads {pattern}, but the container does not mount that folder of the node"
        raise mistake(pattern, cause, f"add a hostPath for {folder}")
    if is_within(pattern, _DOCKER_FOLDER):
        raise mistake(
            pattern,
            f"it reads Docker's JSON files in {_DOCKER_FOLDER}, and the lab's nodes run containerd",
            f"let it read {LINKS_FOLDER}/*.log, and parse the lines as CRI",
        )


def _try_mounting_logs(
    container: Container, settings: Settings, path: LogPath, writers: WriterPods
) -> bool:
    """Mount the pods' logs in the folder where a pattern starts. Return whether it was done."""
    pattern = path.pattern
    start = fixed_folder(pattern)
    logs = _example_logs(writers.namespace)
    if matches(pattern, f"{start}/{logs[PODS_FOLDER]}"):
        node_folder = PODS_FOLDER
    elif path.filters.follows_links and matches(pattern, f"{start}/{logs[LINKS_FOLDER]}"):
        node_folder = LINKS_FOLDER
    else:
        return False

    # The new mount must not hide anything that the shipper needs.
    state = [*settings.state_folders, *settings.state_files]
    needed_paths = [*state, *container.keys_by_path(), PODS_FOLDER, "/etc", "/usr"]
    if any(is_within(needed, start) for needed in needed_paths):
        return False

    if container.node_path(start) != node_folder:
        container.add_mount(start, node_folder_volume(node_folder), readOnly=True)
    if not _is_mounted_at_same_path(container, PODS_FOLDER):  # The links lead there.
        container.add_mount(PODS_FOLDER, node_folder_volume(PODS_FOLDER), readOnly=True)
    container.draft.substitutions.append(
        f"The node's {node_folder} is mounted at {start}, so that the path {pattern} finds the "
        "pods' logs. Each line there starts with the container runtime's time and stream."
    )
    return True
