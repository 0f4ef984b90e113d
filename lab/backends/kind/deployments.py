"""Installs shippers' deployments on the lab's kind cluster, together with their images. The caller holds the run lock."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager

from lab.clusters.kind.cluster import KindCluster
from lab.clusters.kind.node_images import EngineImage
from lab.core.progress import Progress
from lab.images.containers import image_id
from lab.images.deployment_images import ensure_deployment_images
from lab.shippers import install as installation
from lab.shippers.deployment import Deployment


def install(
    progress: Progress, cluster: KindCluster, deployments: Sequence[Deployment], meanwhile: Callable[[], None] | None = None
) -> None:
    """Install the deployments side by side with an empty Kafka, and wait until their pods are ready. Call `uninstall` also after an error.

    Args:
        progress: shows the steps.
        cluster: the lab's cluster. What an earlier process has left there is removed first.
        deployments: the shippers. Without any, only the egress is blocked.
        meanwhile: runs before their pods are created. If it replaces Kafka's pod, Kafka is not restarted again.

    Raises:
        Refused: an image cannot be had, an object is invalid, or a shipper crashes.
        TimedOut: Kafka or a shipper did not become ready.
    """
    uninstall(progress, cluster)
    tags = ensure_deployment_images(progress, (image for deployment in deployments for image in deployment.images))

    def load_images() -> None:
        if meanwhile:
            meanwhile()
        cluster.load_images(progress, [EngineImage(tag, image_id(tag) or "", name) for name, tag in tags.items()], ["app"])

    installation.install(progress, cluster, deployments, load_images)


def uninstall(progress: Progress, cluster: KindCluster) -> bool:
    """Remove what `install` has installed, also in another process, and return whether there was anything. Kafka's topics are deleted.

    Raises:
        NotHealed: something remains.
    """
    if not installation.is_installed(cluster):
        return False
    if cluster.exists():
        installation.uninstall(progress, cluster)
    else:
        installation.forget(cluster)
    return True


@contextmanager
def installed(
    progress: Progress, cluster: KindCluster, deployments: Sequence[Deployment], meanwhile: Callable[[], None] | None = None
) -> Iterator[None]:
    """Install the deployments like `install`, and uninstall them on exit."""
    try:
        install(progress, cluster, deployments, meanwhile)
        yield
    finally:
        uninstall(progress, cluster)
