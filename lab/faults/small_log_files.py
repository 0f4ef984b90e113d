"""Makes the kubelet of one node rotate logs early, so that a shipper test sees many rotations without a high rate of lines."""

from typing import Literal

from lab.core.cluster import Cluster
from lab.faults.fault import Fault

SIZE = "2Mi"
"""The default is 10Mi. The kubelet checks every 10 s, so the scenario backlog gets a rotation every 20 s."""
RESTART_TIMEOUT_S = 30.0
_CONFIG_FILE = "/var/lib/kubelet/config.yaml"
_RESTART_MARKER = "/var/lib/kubelet/lab-small-log-files"
"""This file exists from before the config is changed until the kubelet has restarted with the original one."""
_SETTING = f"containerLogMaxSize: {SIZE}"


class SmallLogFiles(Fault):
    """Restart the kubelet with a small containerLogMaxSize. Its pods keep running."""

    fault: Literal["small-log-files"]
    target = "kubelet"
    title = "Small log files"
    only_on_kind = "it restarts a kubelet"
    node: str

    @property
    def blast_radius(self) -> str:
        return "the logs of the pods on one app node"

    def inject(self, cluster: Cluster) -> None:
        change = f"touch {_RESTART_MARKER}; grep -qx '{_SETTING}' {_CONFIG_FILE} || echo '{_SETTING}' >>{_CONFIG_FILE}"
        cluster.nodes.shell(self.node, f"{change}; systemctl restart kubelet", timeout_s=RESTART_TIMEOUT_S)

    def heal(self, cluster: Cluster) -> None:
        undo = f"sed -i '/^{_SETTING}$/d' {_CONFIG_FILE}; systemctl restart kubelet; rm {_RESTART_MARKER}"
        cluster.nodes.shell(self.node, f"if [ -e {_RESTART_MARKER} ]; then {undo}; fi", timeout_s=RESTART_TIMEOUT_S)

    def is_active(self, cluster: Cluster) -> bool:
        return cluster.nodes.run(self.node, ["test", "-e", _RESTART_MARKER]).code == 0

    def has_effect(self, cluster: Cluster) -> bool:
        health = ["curl", "--silent", "--fail", "--max-time", "1", "http://127.0.0.1:10248/healthz"]
        return cluster.nodes.run(self.node, health).code == 0
