"""Installs the deployments of log shippers on the kind cluster, together with their images.

`install.py` creates the Kubernetes objects. The nodes cannot reach the internet, so this module
first gets the images and loads them into the nodes. The caller holds the run lock.
"""

from collections.abc import Callable, Sequence

from lab.backends.kind import removal
from lab.clusters.kind.cluster import KindCluster
from lab.clusters.kind.node_images import EngineImage
from lab.core.progress import Progress
from lab.deployments.deployment import Deployment
from lab.deployments.destinations.http_servers.plan import plan_servers
from lab.deployments.images import ensure_deployment_images
from lab.deployments.install import install_deployments
from lab.images.containers import image_id
from lab.images.shippers import ensure_image
from lab.images.table import image_of_part


def install(
    progress: Progress,
    cluster: KindCluster,
    deployments: Sequence[Deployment],
    meanwhile: Callable[[], None] | None = None,
) -> None:
    """Install the deployments side by side with empty servers, and wait until their pods are ready.

    Call `removal.uninstall` afterwards, also after an error.

    Args:
        progress: shows the steps.
        cluster: the lab's cluster. What an earlier process has left there is removed first.
        deployments: the shippers.
        meanwhile: runs while the servers start, before the shippers' pods are created. It may
            restart Kafka again.

    Raises:
        Refused: an image cannot be had, an object is invalid, or a shipper crashes.
        TimedOut: a server or a shipper did not become ready.
    """
    removal.uninstall(progress, cluster)
    shipper_images = _ensure_shipper_images(progress, deployments)
    _load_server_images(progress, cluster, deployments)

    def before_pods() -> None:
        if meanwhile:
            meanwhile()
        cluster.load_images(progress, shipper_images, ["app"])

    install_deployments(progress, cluster, deployments, before_pods)


def load_images(
    progress: Progress, cluster: KindCluster, deployments: Sequence[Deployment]
) -> None:
    """Load the shippers' images into the app nodes ahead of `install`."""
    cluster.load_images(progress, _ensure_shipper_images(progress, deployments), ["app"])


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
