"""Provides helm and kubectl, which render a user's charts and kustomizations, and Prometheus.

All run on this machine and need no container engine. If the user has not installed one of them,
it is downloaded from conda-forge into the lab's cache on first use.
"""

from pathlib import Path

from lab.adapters import shell
from lab.adapters.kubeconfig import installed_kubectl
from lab.core.errors import LabError, Unavailable
from lab.core.paths import cache
from lab.core.progress import Progress
from lab.images import conda, golang

HELM_INSTALL_URL = "https://helm.sh/docs/intro/install"
KUBECTL_INSTALL_URL = "https://kubernetes.io/docs/tasks/tools"
PROMETHEUS_INSTALL_URL = "https://prometheus.io/download"


def ensure_helm(progress: Progress) -> Path:
    """Return the user's helm, which knows their repositories and plugins, or else the lab's.

    Raises:
        Unavailable: helm is not installed and cannot be downloaded.
    """
    if users_helm := shell.which("helm"):
        return users_helm
    return _download_once(progress, "helm", conda.HELM, HELM_INSTALL_URL)


def ensure_kubectl(progress: Progress) -> Path:
    """Return the kubectl of the lab's cluster, or else the user's, or else a downloaded one.

    Raises:
        Unavailable: kubectl is not installed and cannot be downloaded.
    """
    clusters_kubectl = golang.binary_path("kubectl")
    if clusters_kubectl.is_file():
        return clusters_kubectl

    if users_kubectl := installed_kubectl():
        return users_kubectl
    return _download_once(progress, "kubectl", conda.KUBECTL, KUBECTL_INSTALL_URL)


def ensure_prometheus(progress: Progress) -> Path:
    """Return the user's Prometheus, which may know newer functions, or else the lab's.

    Raises:
        Unavailable: Prometheus is not installed and cannot be downloaded.
    """
    if users_prometheus := shell.which("prometheus"):
        return users_prometheus
    return _download_once(progress, "prometheus", conda.PROMETHEUS, PROMETHEUS_INSTALL_URL)


def _download_once(
    progress: Progress, name: str, packages: conda.PrebuiltPackages, install_url: str
) -> Path:
    """Return the path of the program `name` in the cache, after downloading it if necessary."""
    program = cache() / "tools" / f"{name}-{packages.version}" / name
    if program.is_file():
        return program

    log = cache() / "logs" / f"{name}.log"
    log.parent.mkdir(parents=True, exist_ok=True)
    log.unlink(missing_ok=True)

    title = f"Downloading {name} {packages.version} into the cache"
    try:
        with progress.step(title, conda.FETCH_TIMEOUT_S) as step:
            conda.download_programs(step, log, packages, {name: program})
    except LabError as error:
        reason = conda.short_cause(error)
        raise Unavailable(
            f"get {name}",
            f"it is not on PATH, and the download from conda-forge failed: {reason}",
            f"install it ({install_url}), then run the same command again",
        ) from error
    return program
