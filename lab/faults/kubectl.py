"""Builds the kubectl commands that faults run in the control-plane node.

A fault that changes Kubernetes objects does so with a shell command in a node, and not through the
lab's own client. The node agent can then store the command that heals it, and run it alone.
"""

from typing import Literal

KUBECTL = "kubectl --kubeconfig /etc/kubernetes/admin.conf --namespace lab"
"""This command acts as the cluster's administrator, and works only on kind."""


def scale_app_command(replicas: int | str) -> str:
    """Return the command that scales the app to a number, or to a shell expression for one."""
    return f"{KUBECTL} scale deployment/app --replicas={replicas}"


def count_replicas_command(part: Literal["spec", "status"]) -> str:
    """Return the command that prints how many pods the app should have (spec) or has (status)."""
    return f"{KUBECTL} get deployment/app --output=jsonpath='{{.{part}.replicas}}'"
