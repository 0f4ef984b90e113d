"""Installs shippers' deployments on the lab's kind cluster, together with their images. The caller holds the run lock."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial

from lab.clusters.kind.cluster import KindCluster
from lab.core.progress import Progress
from lab.images import shippers
from lab.images.containers import image_id
from lab.shippers import install as installation
from lab.shippers.deployment import Deployment
from lab.shippers.table import Shipper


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
    needed = {image: Shipper(deployment.name, image) for deployment in deployments for image in deployment.images}
    shippers.ensure_shipper_images(progress, needed.values())

    def load_images() -> None:
        if meanwhile:
            meanwhile()
        for image in needed:
            cluster.load_image(progress, image, ["app"], partial(_image_id, image))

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


def _image_id(tag: str) -> str:
    return image_id(tag) or ""
