"""Checks for `lab doctor` that `lab up` can get the images that this machine lacks.

`lab up` pulls its base images from a registry, and builds them if it cannot. So a registry that
refuses is a problem only if the user has to log in, or if this machine cannot build the images.
"""

import os
from collections.abc import Collection

from lab.adapters import packages
from lab.clusters.kind.doctor import GIB, Diagnosis, Host, install_advice
from lab.images import auto, state, target

BUILD_TOOL_OF_PART = {"debian": "debootstrap", "kafka": "mvn"}
"""Building these parts of the images needs a program on this machine."""


def check_registry(host: Host, *, light: bool) -> list[Diagnosis]:
    """Return one finding, or none if no image has to be pulled or no usable engine is running."""
    if host.obstacle or not host.engine_answers or "docker" in host.tools_missing:
        return []
    missing_parts = state.missing_official_parts(light=light)
    if not missing_parts:
        return []

    registry = os.environ.get(auto.REGISTRY_VARIABLE, "")
    refusal = auto.registry_error(registry)
    if refusal is None:
        return [Diagnosis("registry", "ok", "images can be pulled")]

    login_advice = auto.login_advice(refusal, registry)
    if login_advice:
        return [Diagnosis("registry", "missing", refusal, login_advice)]

    pull_advice = auto.pull_advice(refusal, host.product)
    obstacle = _why_not_buildable(host, missing_parts)
    if obstacle:
        cause = f"Docker cannot pull the images: {refusal}\nThey cannot be built either: {obstacle}"
        return [Diagnosis("registry", "missing", cause, pull_advice)]
    return [Diagnosis("registry", "ok", f"images are built, because Docker cannot pull: {refusal}")]


def _why_not_buildable(host: Host, parts: Collection[str]) -> str | None:
    """Return why `lab up` would refuse to build these parts, or None if it would build them."""
    needs_this_platform = "debian" in parts or "kindest-node" in parts
    if needs_this_platform and not target.is_native_platform():
        return "that needs Linux on the engine's architecture"
    if "debian" in parts and not host.root:
        return "that needs root"

    needed_tools = [tool for part, tool in BUILD_TOOL_OF_PART.items() if part in parts]
    missing_tools = packages.missing_tools(needed_tools)
    installs_tools = host.root and host.distribution.has_apt
    if missing_tools and not installs_tools:
        return "that needs more programs: " + install_advice(host, missing_tools)

    if not host.has_disk_for(host.disk_to_build):
        return f"that needs {host.disk_to_build / GIB:.0f} GiB of free disk space"
    return None
