"""Removes what a shipper has stored on the nodes, such as its offsets and buffers.

A chart may keep its state in a shared folder such as /var/log, which cannot be emptied. So each
node first records what exists, and later deletes only what is new. The record has three files:

    absent   the paths that did not exist
    folders  the writable folders that did
    present  the entries of those folders
"""

import shlex
from collections.abc import Iterable, Iterator, Sequence

from lab.core.nodes import Nodes, in_parallel
from lab.logs.pod_specs import Object, pod_specs

RECORD_FOLDER = "/var/lib/cascade-lab/host-paths"
TIMEOUT_S = 60.0
"""Deleting a disk buffer of 500 MB takes a few seconds on a busy machine."""

_RECORD_SCRIPT = rf"""
mkdir -p {RECORD_FOLDER}
cd {RECORD_FOLDER}
touch absent present folders

record_path() {{
  access=$1
  path=$(realpath -m -- "$2")
  if [ ! -e "$path" ]; then
    # Record the topmost missing folder, such as /var/lib/vector for /var/lib/vector/buffer.
    while [ ! -e "$(dirname "$path")" ]; do path=$(dirname "$path"); done
    printf '%s\n' "$path" >>absent
  elif [ "$access" = writable ] && [ -d "$path" ]; then
    # The node's own programs keep creating files in these folders, so they are not cleaned.
    case "$path/" in
      /proc/*|/sys/*|/dev/*|/run/*) return ;;
      /var/log/pods/*|/var/log/containers/*|/var/log/journal/*) return ;;
      /var/lib/kubelet/*|/var/lib/containerd/*|/var/lib/docker/*|/var/lib/cascade-lab/*) return ;;
    esac
    find "$path" -mindepth 1 -maxdepth 1 >>present
    printf '%s\n' "$path" >>folders
  fi
}}
"""

_DELETE_NEW_SCRIPT = rf"""
cd {RECORD_FOLDER} 2>/dev/null || exit 0
touch absent present folders

# An entry that is not in "present" did not exist either. grep fails if there is no such entry.
while IFS= read -r folder; do
  find "$folder" -mindepth 1 -maxdepth 1
done <folders | grep --invert-match --line-regexp --fixed-strings --file=present >>absent || true

xargs --no-run-if-empty --delimiter='\n' rm -rf --one-file-system -- <absent
"""


def record_host_paths(
    nodes: Nodes, node_names: Sequence[str], objects: Iterable[Object], state_paths: Iterable[str]
) -> None:
    """Record on each node which host paths of a shipper exist, and what they contain."""
    uses = {("writable", path) for path in state_paths} | set(_host_path_uses(objects))
    calls = []
    for access, path in sorted(uses):
        if path.startswith("/") and path.isprintable():  # The record has one path on each line.
            calls.append(f"record_path {access} {shlex.quote(path)}")

    script = _RECORD_SCRIPT + "\n".join(calls)
    in_parallel(node_names, lambda node: nodes.shell(node, script, timeout_s=TIMEOUT_S))


def delete_new_paths_and_record(nodes: Nodes, node_names: Sequence[str]) -> None:
    """Delete what has appeared at the recorded paths, and the record, if a node has one."""
    script = f"{_DELETE_NEW_SCRIPT}rm -r {RECORD_FOLDER}"
    in_parallel(node_names, lambda node: nodes.shell(node, script, timeout_s=TIMEOUT_S))


def empty_host_paths(nodes: Nodes, node: str) -> None:
    """Delete what has appeared on one node, but keep the record. A new shipper starts empty."""
    nodes.shell(node, _DELETE_NEW_SCRIPT, timeout_s=TIMEOUT_S)


def _host_path_uses(objects: Iterable[Object]) -> Iterator[tuple[str, str]]:
    """Yield each use of a host path, such as `("writable", "/var/log")`.

    Read-only paths count too, because the container runtime creates missing ones.
    """
    for pod in pod_specs(objects):
        writable_volumes = _writable_volumes(pod)
        for volume in pod.get("volumes") or ():
            if volume.get("hostPath"):
                access = "writable" if volume["name"] in writable_volumes else "read-only"
                yield access, str(volume["hostPath"].get("path"))


def _writable_volumes(pod: Object) -> set[str]:
    names = set()
    init_containers = pod.get("initContainers") or ()
    for container in (*init_containers, *pod["containers"]):
        for mount in container.get("volumeMounts") or ():
            if not mount.get("readOnly"):
                names.add(mount["name"])
    return names
