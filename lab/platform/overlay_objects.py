"""Removes what an overlay has added for the user: the objects of kustomize components, and the pods that run a user's shipper config.

`kubectl apply` never deletes, so a LimitRange of one run would otherwise change the next. A file lists the objects before they are applied.
"""

import json
import shutil
from contextlib import closing
from dataclasses import replace

from lab.adapters.kube import NAMESPACE, NAMESPACES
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
"""Kubernetes needs at least 5 s to delete a namespace, and several times as long on a busy machine."""
_SHIPPER_OBJECTS = (
    ObjectName("apps/v1", "DaemonSet", NAMESPACE, COLLECTOR_NAME),
    ObjectName("v1", "ConfigMap", NAMESPACE, CONFIG_MAP_NAME),
)


def record(cluster: PlatformCluster, overlay: Overlay) -> None:
    """Write down what this overlay is about to add for the user. Objects that the cluster has already are not the run's to delete."""
    names = list(_SHIPPER_OBJECTS) if overlay.has_own_shipper_pods else []
    if overlay.components:
        of_lab = set(map(ObjectName.of, components.render(replace(overlay, components=()))))
        with closing(cluster.kube()) as kube:
            api = KubeObjects(kube)
            names += [name for name in map(ObjectName.of, components.render(overlay)) if name not in of_lab and not api.exists(name)]
    if names:
        write_atomically(cluster.state / RECORD_FILE, json.dumps({"objects": names, "stop_pods": overlay.has_own_shipper_pods}))


def is_recorded(cluster: PlatformCluster) -> bool:
    """Return whether the cluster may have such objects."""
    return (cluster.state / RECORD_FILE).exists()


def remove(progress: Progress, cluster: PlatformCluster) -> None:
    """Delete the recorded objects, and wait until they are gone. The next run applies its overlay again.

    Raises:
        TimedOut: something remains; the call can be repeated.
    """
    recorded = json.loads((cluster.state / RECORD_FILE).read_text(encoding="utf-8"))
    names = [ObjectName(*name) for name in reversed(recorded["objects"])]
    with closing(cluster.kube()) as kube:
        api = KubeObjects(kube)

        def delete() -> str | None:
            remaining = [name for name in names if api.exists(name)]
            for name in remaining:
                api.delete(name)
            pods = kube.pods(SHIPPER_POD_SELECTOR) if recorded["stop_pods"] else []
            return ", ".join(map(str, remaining)) or (f"{len(pods)} pods" if pods else None)

        kube.merge(f"{NAMESPACES}/{NAMESPACE}", {"metadata": {"annotations": {overlays.FINGERPRINT_ANNOTATION: None}}})
        if recorded["stop_pods"]:  # The user's sidecars must have exited before the egress block is lifted.
            cluster.mark_dirty()
            kube.scale("app", 0)
        wait_until(progress, cluster.clock, "the removal of the run's objects", delete, REMOVAL_TIMEOUT_S)
    forget(cluster)


def forget(cluster: PlatformCluster) -> None:
    """Delete the record of objects that are removed, or whose cluster is gone."""
    shutil.rmtree(overlays.FOLDER / "shippers", ignore_errors=True)  # It has a copy of the user's config.
    (cluster.state / RECORD_FILE).unlink(missing_ok=True)
