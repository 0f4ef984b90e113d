"""Installs the deployments of log shippers on the kind cluster, together with their images.

`lab.logs.install` creates the Kubernetes objects. The nodes cannot reach the internet, so this
module first gets the images and loads them into the nodes. The caller holds the run lock.
"""

from collections.abc import Callable, Sequence
from contextlib import closing

from lab.clusters.kind.cluster import KindCluster
from lab.clusters.kind.node_images import EngineImage
from lab.core.progress import Progress
from lab.images.containers import image_id
from lab.images.deployment_images import ensure_deployment_images
from lab.images.shippers import ensure_image
from lab.images.table import image_of_part
from lab.logs import install as installation
from lab.logs.deployment import Deployment
from lab.logs.destinations.http_servers.plan import plan_servers
from lab.platform import overlay_objects
from lab.platform.recreate import why_unrecoverable


def install(
    progress: Progress,
    cluster: KindCluster,
    deployments: Sequence[Deployment],
    meanwhile: Callable[[], None] | None = None,
) -> None:
    """Install the deployments side by side with empty servers, and wait until their pods are ready.

    Call `uninstall` afterwards, also after an error.

    Args:
        progress: shows the steps.
        cluster: the lab's cluster. What an earlier process has left there is removed first.
        deployments: the shippers. Without any, only the egress is blocked.
        meanwhile: runs while the servers start, before the shippers' pods are created. It may
            restart Kafka again.

    Raises:
        Refused: an image cannot be had, an object is invalid, or a shipper crashes.
        TimedOut: a server or a shipper did not become ready.
    """
    uninstall(progress, cluster)
    shipper_images = _ensure_shipper_images(progress, deployments)
    _load_server_images(progress, cluster, deployments)

    def before_pods() -> None:
        if meanwhile:
            meanwhile()
        cluster.load_images(progress, shipper_images, ["app"])

    installation.install(progress, cluster, deployments, before_pods)


def load_images(
    progress: Progress, cluster: KindCluster, deployments: Sequence[Deployment]
) -> None:
    """Load the shippers' images into the app nodes ahead of `install`."""
    cluster.load_images(progress, _ensure_shipper_images(progress, deployments), ["app"])


def uninstall(progress: Progress, cluster: KindCluster) -> bool:
    """Remove what `install` and the user's components have added, also in another process.

    Return whether there was anything to remove. After an `install`, Kafka's topics are deleted too.

    Raises:
        NotHealed: something remains.
    """
    has_component_objects = overlay_objects.is_recorded(cluster)
    has_installation = installation.is_installed(cluster)
    if not has_component_objects and not has_installation:
        return False

    if not cluster.exists():
        overlay_objects.forget(cluster)
        installation.forget(cluster)
        return True

    # The components go first, because a user's sidecars need the egress block until they exit.
    if has_component_objects:
        overlay_objects.remove(progress, cluster)
    if has_installation:
        installation.uninstall(progress, cluster)
    return True


def uninstall_after_run(progress: Progress, cluster: KindCluster) -> bool:
    """Call `uninstall` on a cluster that a run may have overloaded.

    If its nodes cannot end the shipper's pods any more, the whole cluster is removed.
    """
    if installation.is_installed(cluster) and cluster.exists():
        cluster.remove_cpu_limits()
        with closing(cluster.kube()) as kube:
            reason = why_unrecoverable(cluster, kube)

        if reason:
            title = "Removing the cluster with the shipper, since the next run needs a new one"
            with progress.step(title) as step:
                step.set_detail(reason)
                cluster.remove()

    return uninstall(progress, cluster)


def _ensure_shipper_images(
    progress: Progress, deployments: Sequence[Deployment]
) -> list[EngineImage]:
    """Get each image or its stand-in into the engine, and pair it with the name that pods use."""
    names: list[str] = []
    stand_ins: dict[str, str] = {}
    for deployment in deployments:
        names += deployment.images
        stand_ins |= deployment.stand_in_images

    tags_by_name = ensure_deployment_images(progress, names, stand_ins)
    return [EngineImage(tag, image_id(tag) or "", name) for name, tag in tags_by_name.items()]


def _load_server_images(
    progress: Progress, cluster: KindCluster, deployments: Sequence[Deployment]
) -> None:
    """Get the images of the HTTP and gRPC servers that the outputs need, for the core node."""
    images = [image_of_part(program) for program in plan_servers(deployments).programs]
    if not images:
        return

    for image in images:
        ensure_image(progress, image)
    engine_images = [EngineImage(image.tag, image_id(image.tag) or "") for image in images]
    cluster.load_images(progress, engine_images, ["core"])
