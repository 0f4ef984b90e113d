"""Removes the user's shipper and components from kind. The caller holds the run lock."""

from contextlib import closing

from lab.backends.kind import installation
from lab.clusters.kind.cluster import KindCluster
from lab.core.progress import Progress
from lab.platform import overlay_objects
from lab.platform.recreate import why_unrecoverable


def uninstall(progress: Progress, cluster: KindCluster) -> bool:
    """Remove what the user's shipper and components have added, also in another process.

    Return whether there was anything to remove. With a shipper, Kafka's topics are deleted too.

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
