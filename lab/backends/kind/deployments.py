"""Installs shippers' deployments on the lab's kind cluster, together with their images. The caller holds the run lock."""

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
    progress: Progress, cluster: KindCluster, deployments: Sequence[Deployment], meanwhile: Callable[[], None] | None = None
) -> None:
    """Install the deployments side by side with empty servers, and wait until their pods are ready. Call `uninstall` also after an error.

    Args:
        progress: shows the steps.
        cluster: the lab's cluster. What an earlier process has left there is removed first.
        deployments: the shippers. Without any, only the egress is blocked.
        meanwhile: runs while the servers start, before their pods are created. It may restart Kafka again.

    Raises:
        Refused: an image cannot be had, an object is invalid, or a shipper crashes.
        TimedOut: a server or a shipper did not become ready.
    """
    uninstall(progress, cluster)
    images = _engine_images(progress, deployments)
    _load_server_images(progress, cluster, deployments)

    def before_pods() -> None:
        if meanwhile:
            meanwhile()
        cluster.load_images(progress, images, ["app"])

    installation.install(progress, cluster, deployments, before_pods)


def load_images(progress: Progress, cluster: KindCluster, deployments: Sequence[Deployment]) -> None:
    """Load the deployments' images into the app nodes ahead of `install`."""
    cluster.load_images(progress, _engine_images(progress, deployments), ["app"])


def uninstall(progress: Progress, cluster: KindCluster) -> bool:
    """Remove what `install` and the user's components have added, also in another process, and return whether there was anything.

    After an `install`, Kafka's topics are deleted too.

    Raises:
        NotHealed: something remains.
    """
    has_objects, has_installation = overlay_objects.is_recorded(cluster), installation.is_installed(cluster)
    if (has_objects or has_installation) and not cluster.exists():
        overlay_objects.forget(cluster)
        installation.forget(cluster)
        return True
    if has_objects:  # These go first, because a user's sidecars need the egress block until they have exited.
        overlay_objects.remove(progress, cluster)
    if has_installation:
        installation.uninstall(progress, cluster)
    return has_objects or has_installation


def uninstall_after_run(progress: Progress, cluster: KindCluster) -> bool:
    """Uninstall from a cluster that a run may have overloaded. If its nodes cannot end the shipper's pods, the cluster is removed."""
    if installation.is_installed(cluster) and cluster.exists():
        cluster.remove_cpu_limits()
        with closing(cluster.kube()) as kube:
            why = why_unrecoverable(cluster, kube)
        if why:
            with progress.step("Removing the cluster with the shipper, since the next run needs a new one") as step:
                step.set_detail(why)
                cluster.remove()
    return uninstall(progress, cluster)


def _load_server_images(progress: Progress, cluster: KindCluster, deployments: Sequence[Deployment]) -> None:
    """Pull or build the images of the HTTP and gRPC servers that the outputs need, and load them into the core node."""
    if images := [image_of_part(program) for program in plan_servers(deployments).programs]:
        for image in images:
            ensure_image(progress, image)
        cluster.load_images(progress, [EngineImage(image.tag, image_id(image.tag) or "") for image in images], ["core"])


def _engine_images(progress: Progress, deployments: Sequence[Deployment]) -> list[EngineImage]:
    stand_ins = {image: tag for deployment in deployments for image, tag in deployment.stand_in_images.items()}
    tags = ensure_deployment_images(progress, (image for deployment in deployments for image in deployment.images), stand_ins)
    return [EngineImage(tag, image_id(tag) or "", name) for name, tag in tags.items()]
