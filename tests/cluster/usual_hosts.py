"""Provides a small kind cluster apart from the lab, whose nodes are laid out like usual hosts.

Kubelet and runtime are in system.slice, and the pods in kubepods.slice. The timers are the lab's.
"""

import json
import subprocess
from contextlib import contextmanager
from pathlib import Path

import yaml

from lab.adapters import shell
from lab.adapters.kubeconfig import kubectl
from lab.clusters.kind import network
from lab.clusters.kind.cluster import require_kind_binary
from lab.clusters.kind.config import main_config
from lab.core.errors import LabError
from lab.core.paths import project
from lab.images.table import image_of_part
from tests.cluster.command import LAB, docker, wait_for

NAME = "usual-hosts"
WORKERS = (f"{NAME}-worker", f"{NAME}-worker2", f"{NAME}-worker3")
SHELL_IMAGE = image_of_part("consul").tag
"""This image has busybox, like the DaemonSet's own, and needs no registry."""
MANIFESTS = project() / "manifests" / "margin"
USER = "system:serviceaccount:default:margin"
AUDIT_LOG = "/var/log/audit/audit.log"
PERIOD_US = 500_000
"""This is the period of the cascade's caps."""

SERVICE_UNIT = """
[Service]
Slice=system.slice
ExecStartPre=sh -c 'cd /sys/fs/cgroup; for name in cpuacct cpuset hugetlb; do ! mountpoint -q $$name || mkdir -p $$name/system.slice; done'
ExecStartPre=sh -c 'cd /sys/fs/cgroup; ! mountpoint -q cpuacct || mkdir -p cpuacct/system.slice/%n'
ExecStartPost=sh -c 'cd /sys/fs/cgroup; ! mountpoint -q cpuacct || echo $MAINPID >cpuacct/system.slice/%n/cgroup.procs'
"""
"""On cgroup v1, systemd leaves some controllers alone, and also cpuacct if the host mounts it apart from cpu. The kubelet needs
system.slice in all of them to enforce a reservation, and the services in cpuacct to report their use."""

AUDIT_POLICY = {
    "apiVersion": "audit.k8s.io/v1",
    "kind": "Policy",
    "omitStages": ["RequestReceived", "ResponseStarted"],
    "rules": [{"level": "Metadata", "users": [USER]}],
}
API_SERVER = {
    "extraArgs": {"audit-policy-file": "/shared/audit.yaml", "audit-log-path": AUDIT_LOG},
    "extraVolumes": [
        {"name": "shared", "hostPath": "/shared", "mountPath": "/shared"},
        {
            "name": "audit",
            "hostPath": "/var/log/audit",
            "mountPath": "/var/log/audit",
            "pathType": "DirectoryOrCreate",
        },
    ],
}


class UsualHosts:
    """Drives the cluster. Each node sees `shared` as /shared."""

    def __init__(self, folder: Path):
        self.folder = folder
        self.shared = folder / "shared"
        self.kubeconfig = folder / "admin.kubeconfig"
        self.limited_kubeconfig = folder / "margin.kubeconfig"

    def kubectl(self, *words):
        return shell.run([kubectl(), "--kubeconfig", str(self.kubeconfig), *words], timeout_s=180)

    def apply(self, document):
        file = self.folder / "object.json"
        file.write_text(json.dumps(document))
        self.kubectl("apply", "--filename", str(file))

    def on_node(self, node, script):
        return docker("exec", node, "sh", "-ec", script)

    def is_v2(self):
        return "cgroup.controllers" in self.on_node(WORKERS[0], "ls /sys/fs/cgroup")

    def weights(self, node):
        """Read the weights from the cgroups' files."""
        file = "/sys/fs/cgroup{}/cpu.weight" if self.is_v2() else "/sys/fs/cgroup/cpu{}/cpu.shares"
        cgroups = ("/kubepods.slice", "/system.slice")
        values = self.on_node(node, "cat " + " ".join(map(file.format, cgroups))).split()
        return dict(zip(cgroups, map(int, values), strict=True))

    def cap(self, node, cores, core):
        """Cap a node, and pin it, because weights count only between processes on one core."""
        if not self.is_v2():  # On v1, a cpuset cannot become smaller than its children.
            folders = "find /sys/fs/cgroup/cpuset -mindepth 1 -depth -type d"
            self.on_node(node, f"for path in $({folders}); do echo {core} >$path/cpuset.cpus; done")
        quota = [f"--cpu-period={PERIOD_US}", f"--cpu-quota={round(cores * PERIOD_US)}"]
        docker("update", f"--cpuset-cpus={core}", *quota, node)

    def not_ready(self):
        nodes = json.loads(self.kubectl("get", "nodes", "--output=json"))["items"]
        return {
            node["metadata"]["name"]
            for node in nodes
            for condition in node["status"]["conditions"]
            if condition["type"] == "Ready" and condition["status"] != "True"
        }

    def margin(self):
        """Run `lab margin` with the manual's role. Return the group of each worker."""
        wait_for(lambda: all(map(self.reports_its_use, WORKERS)))
        argv = [
            *LAB,
            "margin",
            "--kubeconfig",
            str(self.limited_kubeconfig),
            "--context",
            f"kind-{NAME}",
            "--json",
        ]
        ran = subprocess.run(argv, capture_output=True, text=True, timeout=180, check=False)
        assert ran.stdout, ran.stderr
        survey = json.loads(ran.stdout)
        print(f"lab margin exited with {ran.returncode}: {ran.stdout}")  # noqa: T201
        assert survey["pods_error"] is None
        return {
            node: group for group in survey["groups"] for node in group["nodes"] if node in WORKERS
        }

    def reports_its_use(self, node):
        """Return False while a restarted kubelet has no counters yet."""
        try:
            summary = self.kubectl("get", "--raw", f"/api/v1/nodes/{node}/proxy/stats/summary")
        except LabError:
            return False
        return '"kubelet"' in summary and '"runtime"' in summary

    def apply_daemonset(self, node):
        """Apply the manifest to one node. Only its image and its selector are changed."""
        daemonset = yaml.safe_load((MANIFESTS / "kubelet-weight.yaml").read_text())
        pod = daemonset["spec"]["template"]["spec"]
        pod["containers"][0]["image"] = SHELL_IMAGE
        pod["nodeSelector"]["kubernetes.io/hostname"] = node
        self.apply(daemonset)
        self.kubectl(
            "rollout",
            "status",
            "--namespace=kube-system",
            "daemonset/kubelet-weight",
            "--timeout=120s",
        )

    def delete_daemonset(self):
        self.kubectl(
            "delete",
            "--ignore-not-found",
            "--cascade=foreground",
            "--filename",
            str(MANIFESTS / "kubelet-weight.yaml"),
        )


@contextmanager
def usual_hosts(folder):
    cluster = UsualHosts(folder)
    kind = require_kind_binary()
    docker("network", "create", NAME)
    try:
        argv = [
            kind,
            "create",
            "cluster",
            "--config",
            str(_write_config(cluster)),
            "--kubeconfig",
            str(cluster.kubeconfig),
        ]
        shell.run(argv, timeout_s=300, env={"KIND_EXPERIMENTAL_DOCKER_NETWORK": NAME})
        cluster.kubectl("delete", "deployment", "coredns", "--namespace=kube-system")
        load = [kind, "load", "docker-image", "--name", NAME, "--nodes", ",".join(WORKERS)]
        shell.run([*load, SHELL_IMAGE], timeout_s=180)
        _create_limited_user(cluster)
        wait_for(lambda: not cluster.not_ready())
        yield cluster
    finally:
        shell.run(
            [kind, "delete", "cluster", "--name", NAME, "--kubeconfig", str(cluster.kubeconfig)],
            timeout_s=180,
        )
        docker("network", "rm", NAME)


def _write_config(cluster):
    cluster.shared.mkdir()
    files = {
        "/etc/systemd/system/kubelet.service.d/slice.conf": SERVICE_UNIT,
        "/etc/systemd/system/containerd.service.d/slice.conf": SERVICE_UNIT,
        network.CNI_CONFIG_FILE: network.cni_config("10.244.0.0/24"),  # No pod talks to another.
        "/shared/audit.yaml": json.dumps(AUDIT_POLICY),
    }
    mounts = [{"hostPath": str(cluster.shared), "containerPath": "/shared"}]
    for path, text in files.items():
        file = cluster.shared / Path(path).name
        file.write_text(text)
        mounts.append({"hostPath": str(file), "containerPath": path})

    lab_config = main_config().document
    image = lab_config["nodes"][0]["image"]
    patches = [
        # A kubelet that may not lower its OOM score, as on some hosts, does not report its own use.
        {"kind": "KubeletConfiguration", "cgroupRoot": "/", "oomScoreAdj": 0},
        {"kind": "ClusterConfiguration", "apiServer": API_SERVER},
    ]
    config = {
        "kind": "Cluster",
        "apiVersion": lab_config["apiVersion"],
        "name": NAME,
        "networking": {"disableDefaultCNI": True, "kubeProxyMode": "none"},
        "kubeadmConfigPatches": [*lab_config["kubeadmConfigPatches"], *map(json.dumps, patches)],
        "nodes": [
            {"role": role, "image": image, "extraMounts": mounts}
            for role in ("control-plane", *len(WORKERS) * ["worker"])
        ],
    }
    file = cluster.folder / "kind.json"
    file.write_text(json.dumps(config))
    return file


def _create_limited_user(cluster):
    cluster.kubectl("apply", "--filename", str(MANIFESTS / "role.yaml"))
    cluster.kubectl("create", "serviceaccount", "margin")
    cluster.kubectl(
        "create",
        "clusterrolebinding",
        "margin",
        "--clusterrole=cascade-lab-margin",
        "--serviceaccount=default:margin",
    )

    config = yaml.safe_load(cluster.kubeconfig.read_text())
    config["users"][0]["user"] = {"token": cluster.kubectl("create", "token", "margin").strip()}
    cluster.limited_kubeconfig.write_text(json.dumps(config))
