"""Provides the programs that render charts and kustomizations on this machine. They need no container engine."""

from pathlib import Path

from lab.adapters import shell
from lab.adapters.kubeconfig import installed_kubectl
from lab.core.errors import LabError, Unavailable
from lab.core.paths import cache
from lab.core.progress import Progress
from lab.images import conda, golang


def ensure_helm(progress: Progress) -> Path:
    """Return the user's helm, which knows their repositories and plugins, or else the lab's, which is downloaded on first use.

    Raises:
        Unavailable: helm is not installed and cannot be downloaded.
    """
    return shell.which("helm") or _download_once(progress, "helm", conda.HELM, "https://helm.sh/docs/intro/install")


def ensure_kubectl(progress: Progress) -> Path:
    """Return the kubectl of the lab's cluster, or else the user's, or else one that is downloaded on first use.

    Raises:
        Unavailable: kubectl is not installed and cannot be downloaded.
    """
    if (own := golang.binary_path("kubectl")).is_file():
        return own
    return installed_kubectl() or _download_once(progress, "kubectl", conda.KUBECTL, "https://kubernetes.io/docs/tasks/tools")


def _download_once(progress: Progress, name: str, packages: conda.PrebuiltPackages, instructions: str) -> Path:
    path = cache() / "tools" / f"{name}-{packages.version}" / name
    if path.is_file():
        return path
    log = cache() / "logs" / f"{name}.log"
    log.parent.mkdir(parents=True, exist_ok=True)
    log.unlink(missing_ok=True)
    try:
        with progress.step(f"Downloading {name} {packages.version} into the cache", conda.FETCH_TIMEOUT_S) as step:
            conda.download_programs(step, log, packages, {name: path})
    except LabError as failed:
        cause = f"it is not on PATH, and the download from conda-forge failed: {conda.short_cause(failed)}"
        raise Unavailable(f"get {name}", cause, f"install it ({instructions}), then run the same command again") from failed
    return path
