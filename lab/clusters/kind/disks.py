"""Reads the free space on the disks that a local container engine writes to."""

import shutil
import tomllib
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from lab.clusters.kind.obstacles import is_remote
from lab.core import paths

CONTAINERD_SOCKET = "/run/containerd/containerd.sock"
CONTAINERD_CONFIG = Path("/etc/containerd/config.toml")
CONTAINERD_ROOT = "/var/lib/containerd"
"""The system's containerd has these defaults."""


@dataclass(frozen=True, slots=True)
class EngineDisk:
    """Describes a folder of the engine.

    Args:
        folder: is on this machine.
        free_bytes: is the free space of its file system.
        has_cache: the lab's cache is on the same file system.
        setting: names the setting that moves the folder.
        has_nodes: the nodes' volumes are there, and not only images.
    """

    folder: Path
    free_bytes: int
    has_cache: bool
    setting: str
    has_nodes: bool = True


def read_engine_disks(info: Mapping[str, Any]) -> tuple[EngineDisk, ...]:
    """Return the engine's disks, or none if this machine cannot see them or they are the cache."""
    if not info.get("DockerRootDir") or is_remote(info):
        return ()

    root = Path(info["DockerRootDir"])
    if root.is_relative_to(paths.cache()):  # The lab has started this engine.
        return ()

    disks = [_read_disk(root, "data-root in /etc/docker/daemon.json", has_nodes=True)]
    images_folder = _containerd_images_folder(info)
    if images_folder:
        disks.append(_read_disk(images_folder, f"root in {CONTAINERD_CONFIG}", has_nodes=False))
    return tuple(disk for disk in disks if disk)


def nearest_existing_path(path: Path) -> Path:
    """Return the path, or else the closest of its parents that exists."""
    while not path.exists():
        path = path.parent
    return path


def _containerd_images_folder(info: Mapping[str, Any]) -> Path | None:
    """Return where containerd keeps the images, which it does by default from Docker 29 on."""
    uses_image_store = "io.containerd.snapshotter" in str(info.get("DriverStatus"))
    containerd = info.get("Containerd") or {}
    if not uses_image_store or containerd.get("Address") != CONTAINERD_SOCKET:
        return None

    try:
        config = tomllib.loads(CONTAINERD_CONFIG.read_text(encoding="utf-8"))
    except FileNotFoundError:
        config = {}
    except (OSError, ValueError):
        return None
    return Path(config.get("root", CONTAINERD_ROOT))


def _read_disk(folder: Path, setting: str, *, has_nodes: bool) -> EngineDisk | None:
    try:
        free_bytes = shutil.disk_usage(folder).free
        has_cache = folder.stat().st_dev == nearest_existing_path(paths.cache()).stat().st_dev
    except OSError:  # The folder may be below one that only root can enter.
        return None
    return EngineDisk(folder, free_bytes, has_cache, setting, has_nodes)
