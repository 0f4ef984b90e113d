"""Keeps track of what an overlay adds for the user, and removes it after the run.

That is the objects of the user's kustomize components, and the pods that run the user's shipper
config. `kubectl apply` never deletes, so a LimitRange of one run would otherwise change the next.
A file in the cluster's state folder lists the objects before they are applied.
"""

import json
import shutil
from contextlib import closing
from dataclasses import replace

from lab.adapters.kube import NAMESPACE
from lab.adapters.kube_objects import KubeObjects, ObjectName
from lab.core.files import write_atomically
from lab.core.progress import Progress
from lab.logs.containers import SHIPPER_POD_SELECTOR
from lab.logs.objects import COLLECTOR_NAME, CONFIG_MAP_NAME
from lab.platform import components, overlays
from lab.platform.cluster import PlatformCluster
from lab.platform.overlays import Overlay
from lab.platform.wait import wait_until

RECORD_FILE = "overlay-objects.json"
REMOVAL_TIMEOUT_S = 120.0
"""Kubernetes needs at least 5 s to delete a namespace, and far longer on a busy machine."""

_SHIPPER_OBJECTS = (
    ObjectName("apps/v1", "DaemonSet", NAMESPACE, COLLECTOR_NAME),
    ObjectName("v1", "ConfigMap", NAMESPACE, CONFIG_MAP_NAME),
)


def record(cluster: PlatformCluster, overlay: Overlay) -> None:
    """Write down the objects that an overlay is about to add for the user, if there are any."""
    names: list[ObjectName] = []
    if overlay.has_own_shipper_pods:
        names += _SHIPPER_OBJECTS
    if overlay.components:
        names += _new_component_objects(cluster, overlay)

    if names:
        content = {"objects": names, "stop_pods": overlay.has_own_shipper_pods}
        write_atomically(cluster.state / RECORD_FILE, json.dumps(content))


def _new_component_objects(cluster: PlatformCluster, overlay: Overlay) -> list[ObjectName]:
    lab_objects = components.render(replace(overlay, components=()))
    lab_names = set(map(ObjectName.of, lab_objects))

    # An object that the cluster already has is not the run's to delete.
    with closing(cluster.kube()) as kube:
        api = KubeObjects(kube)
        all_names = map(ObjectName.of, components.render(overlay))
        user_names = [name for name in all_names if name not in lab_names]
        return [name for name in user_names if not api.exists(name)]


def is_recorded(cluster: PlatformCluster) -> bool:
    """Return whether the cluster may still have objects that an overlay added for the user."""
    return (cluster.state / RECORD_FILE).exists()


def remove(progress: Progress, cluster: PlatformCluster) -> None:
    """Delete the recorded objects, and wait until they are gone.

    Raises:
        TimedOut: something remains; the call can be repeated.
    """
    recorded = json.loads((cluster.state / RECORD_FILE).read_text(encoding="utf-8"))
    names = [ObjectName(*fields) for fields in reversed(recorded["objects"])]

    with closing(cluster.kube()) as kube:
        api = KubeObjects(kube)

        def delete_remaining() -> str | None:
            remaining = [name for name in names if api.exists(name)]
            for name in remaining:
                api.delete(name)
            shipper_pods = kube.pods(SHIPPER_POD_SELECTOR) if recorded["stop_pods"] else []

            if remaining:
                return ", ".join(map(str, remaining))
            return f"{len(shipper_pods)} pods" if shipper_pods else None

        overlays.forget_fingerprint(kube)
        # The user's sidecars must have exited before the block of their egress is lifted.
        if recorded["stop_pods"]:
            cluster.mark_dirty()
            kube.scale("app", 0)
        title = "the removal of the run's objects"
        wait_until(progress, cluster.clock, title, delete_remaining, REMOVAL_TIMEOUT_S)

    forget(cluster)


def forget(cluster: PlatformCluster) -> None:
    """Delete the record, once its objects are removed or their cluster is gone."""
    # This folder has a copy of the user's config.
    shutil.rmtree(overlays.FOLDER / "shippers", ignore_errors=True)
    (cluster.state / RECORD_FILE).unlink(missing_ok=True)
