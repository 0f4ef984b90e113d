"""Removes what a shipper has stored on the nodes, such as its offsets and buffers.

A chart may keep its state in a shared folder such as /var/log, which cannot be emptied. So each node first records what exists, and later
deletes only what is new.
"""

import shlex
from collections.abc import Iterable, Iterator, Sequence

from lab.core.nodes import Nodes, in_parallel
from lab.logs.deployment import Deployment
from lab.logs.pod_specs import pod_specs

RECORD_FOLDER = "/var/lib/cascade-lab/host-paths"
TIMEOUT_S = 60.0
"""Deleting a disk buffer of 500 MB takes a few seconds on a busy machine."""

# The node's own programs keep creating files in the folders that the `case` skips.
_RECORD_SCRIPT = f"""
mkdir -p {RECORD_FOLDER}
cd {RECORD_FOLDER}
touch absent present folders
note() {{
  path=$(realpath -m -- "$2")
  if [ ! -e "$path" ]; then
    while [ ! -e "$(dirname "$path")" ]; do path=$(dirname "$path"); done
    printf '%s\\n' "$path" >>absent
  elif [ "$1" = writable ] && [ -d "$path" ]; then
    case "$path/" in
      /proc/*|/sys/*|/dev/*|/run/*|/var/log/pods/*|/var/log/containers/*|/var/log/journal/*) return ;;
      /var/lib/kubelet/*|/var/lib/containerd/*|/var/lib/docker/*|/var/lib/cascade-lab/*) return ;;
    esac
    find "$path" -mindepth 1 -maxdepth 1 >>present
    printf '%s\\n' "$path" >>folders
  fi
}}
"""
_EMPTY_SCRIPT = f"""
cd {RECORD_FOLDER} 2>/dev/null || exit 0
touch absent present folders
while IFS= read -r folder; do find "$folder" -mindepth 1 -maxdepth 1; done <folders | grep -vxFf present >>absent || true
xargs -r -d '\\n' rm -rf --one-file-system -- <absent
"""
_REMOVE_SCRIPT = f"{_EMPTY_SCRIPT}rm -r {RECORD_FOLDER}"


def record_host_paths(nodes: Nodes, names: Sequence[str], deployments: Iterable[Deployment]) -> None:
    """Record on each node which of the deployments' host paths exist, and what the writable ones contain."""
    uses = sorted({use for deployment in deployments for use in _host_path_uses(deployment)})
    script = _RECORD_SCRIPT + "\n".join(f"note {access} {shlex.quote(path)}" for access, path in uses if _is_plain_path(path))
    in_parallel(names, lambda node: nodes.shell(node, script, timeout_s=TIMEOUT_S))


def remove_new_host_paths(nodes: Nodes, names: Sequence[str]) -> None:
    """Delete what has appeared at the recorded paths. This is idempotent."""
    in_parallel(names, lambda node: nodes.shell(node, _REMOVE_SCRIPT, timeout_s=TIMEOUT_S))


def empty_host_paths(nodes: Nodes, node: str) -> None:
    """Delete what has appeared at the recorded paths of one node, and keep the record, so that a new shipper starts without state."""
    nodes.shell(node, _EMPTY_SCRIPT, timeout_s=TIMEOUT_S)


def _host_path_uses(deployment: Deployment) -> Iterator[tuple[str, str]]:
    """Yield the access and the path of each use. Read-only paths count too, because the container runtime creates missing ones."""
    yield from (("writable", path) for path in deployment.state_paths)
    for pod in pod_specs(deployment.objects):
        containers = [*(pod.get("initContainers") or ()), *pod["containers"]]
        written = {mount["name"] for container in containers for mount in container.get("volumeMounts") or () if not mount.get("readOnly")}
        for volume in pod.get("volumes") or ():
            if volume.get("hostPath"):
                yield "writable" if volume["name"] in written else "read-only", str(volume["hostPath"].get("path"))


def _is_plain_path(path: str) -> bool:
    """Return whether the path is absolute and fits on one line of the record."""
    return path.startswith("/") and path.isprintable()
