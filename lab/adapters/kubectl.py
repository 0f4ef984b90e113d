"""Runs the lab's own copy of kubectl against a kind cluster.

Most requests go through `lab.adapters.kube`. kubectl is for the work that needs more than a
request, such as building and applying a kustomization. For an existing cluster, use
`lab.adapters.kubeconfig.Context.kubectl`.
"""

from pathlib import Path

from lab.adapters import shell
from lab.core import paths

TIMEOUT_S = 180.0
"""kubectl takes 1 to 2 s for all objects on an idle machine, but much longer while nodes boot."""


def apply_kustomization(kubeconfig: Path, folder: Path) -> None:
    """Apply the kustomization in this folder.

    Fields that an earlier kustomization has set, and this one does not, are removed.

    Raises:
        LabError: kubectl failed. The message has its output.
    """
    run_kubectl(kubeconfig, "apply", "--server-side", "--force-conflicts", "-k", str(folder))


def run_kubectl(kubeconfig: Path, *arguments: str) -> None:
    """Run kubectl against the cluster of this kubeconfig, and discard its output.

    Raises:
        LabError: kubectl failed. The message has its output.
    """
    program = paths.cache() / "bin" / "kubectl"
    shell.run([str(program), "--kubeconfig", str(kubeconfig), *arguments], timeout_s=TIMEOUT_S)
