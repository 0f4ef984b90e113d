"""Runs the lab's own kubectl against a kind cluster."""

from pathlib import Path

from lab.adapters import shell
from lab.core import paths

TIMEOUT_S = 180.0
"""kubectl takes 1 to 2 s for all objects on an idle machine, but much longer while the nodes boot."""


def apply_kustomization(kubeconfig: Path, folder: Path) -> None:
    """Apply the kustomization in this folder. Fields that an earlier kustomization has set, and this one does not, are removed.

    Raises:
        LabError: kubectl failed; the message has its output.
    """
    run_kubectl(kubeconfig, "apply", "--server-side", "--force-conflicts", "-k", str(folder))


def run_kubectl(kubeconfig: Path, *arguments: str) -> None:
    """Run kubectl with these arguments.

    Raises:
        LabError: kubectl failed; the message has its output.
    """
    shell.run([str(paths.cache() / "bin" / "kubectl"), "--kubeconfig", str(kubeconfig), *arguments], timeout_s=TIMEOUT_S)
