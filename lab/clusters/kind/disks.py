"""Reads the free space on the disks that a local container engine writes to.

`lab doctor` needs these figures because the images and nodes often lie on another disk than the
lab's cache. Docker keeps both in its data root, unless it leaves the images to the system's
containerd, which has a folder of its own.
"""

import os
import shutil
import tomllib
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from lab.clusters.kind.obstacles import is_remote
from lab.core import paths

# The system's containerd has these defaults.
CONTAINERD_SOCKET = "/run/containerd/containerd.sock"
CONTAINERD_CONFIG = Path("/etc/containerd/config.toml")
CONTAINERD_ROOT = "/var/lib/containerd"


@dataclass(frozen=True, slots=True)
class EngineDisk:
    """Describes a folder that the engine writes to, and the file system that holds it.

    Args:
        folder: the path on this machine.
        free_bytes: the free space of the file system.
        has_cache: whether the lab's cache is on the same file system.
        setting: the setting that moves the folder, in words for the user.
        has_nodes: whether the folder holds the nodes' volumes, and not only images.
    """

    folder: Path
    free_bytes: int
    has_cache: bool
    setting: str
    has_nodes: bool = True


def read_engine_disks(engine_info: Mapping[str, Any]) -> tuple[EngineDisk, ...]:
    """Return the disks of the engine with this `docker info`.

    The result is empty if this machine cannot see them, or if the engine writes to the lab's cache.
    """
    if not engine_info.get("DockerRootDir") or is_remote(engine_info):
        return ()

    data_root = Path(engine_info["DockerRootDir"])
    if data_root.is_relative_to(paths.cache()):  # The lab has started this engine.
        return ()

    disks = [_read_disk(data_root, "data-root in /etc/docker/daemon.json", has_nodes=True)]
    images_folder = _containerd_images_folder(engine_info)
    if images_folder:
        disks.append(_read_disk(images_folder, f"root in {CONTAINERD_CONFIG}", has_nodes=False))
    return tuple(disk for disk in disks if disk)


def nearest_existing_path(path: Path) -> Path:
    """Return the path, or else the closest of its parents that this user can see."""
    while not os.path.exists(path):  # noqa: PTH110  # `Path.exists` raises below a closed folder.
        path = path.parent
    return path


def _containerd_images_folder(engine_info: Mapping[str, Any]) -> Path | None:
    """Return the folder of the system's containerd, if that keeps the engine's images.

    From Docker 29 on, containerd keeps them by default.
    """
    uses_image_store = "io.containerd.snapshotter" in str(engine_info.get("DriverStatus"))
    containerd = engine_info.get("Containerd") or {}
    if not uses_image_store or containerd.get("Address") != CONTAINERD_SOCKET:
        return None

    try:
        config = tomllib.loads(CONTAINERD_CONFIG.read_text(encoding="utf-8"))
    except FileNotFoundError:
        config = {}
    except (OSError, ValueError):  # The file may name another root, but it cannot be read.
        return None
    return Path(config.get("root", CONTAINERD_ROOT))


def _read_disk(folder: Path, setting: str, *, has_nodes: bool) -> EngineDisk | None:
    try:
        free_bytes = shutil.disk_usage(folder).free
        device = folder.stat().st_dev
        cache_device = nearest_existing_path(paths.cache()).stat().st_dev
    except OSError:  # The folder may be below one that only root can enter.
        return None

    has_cache = device == cache_device
    return EngineDisk(folder, free_bytes, has_cache, setting, has_nodes)
