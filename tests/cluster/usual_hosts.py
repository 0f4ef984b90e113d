"""Provides small kind clusters apart from the lab, for the tests of `lab margin`.

In `usual_hosts`, kubelet and runtime are in system.slice, and the pods in kubepods.slice. The timers
are the lab's. `plain_kind` has one node with kind's own cgroups.
"""

import copy
import json
import shlex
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
CONTROL_PLANE = f"{NAME}-control-plane"
SHELL_IMAGE = image_of_part("consul").tag
"""This image has busybox, like the DaemonSet's own, and needs no registry."""
MANIFESTS = project() / "manifests" / "margin"
FIX = yaml.safe_load((MANIFESTS / "kubelet-weight.yaml").read_text())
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

    def __init__(self, folder: Path, nodes=WORKERS):
        self.folder = folder
        self.nodes = nodes
        self.shared = folder / "shared"
        self.kubeconfig = folder / "admin.kubeconfig"
        self.limited_kubeconfig = folder / "margin.kubeconfig"
        self.reports_kubeconfig = folder / "reports.kubeconfig"

    def kubectl(self, *words):
        return shell.run([kubectl(), "--kubeconfig", str(self.kubeconfig), *words], timeout_s=180)

    def apply(self, document):
        file = self.folder / "object.json"
        file.write_text(json.dumps(document))
        self.kubectl("apply", "--filename", str(file))

    def on_node(self, node, script):
        return docker("exec", node, "sh", "-ec", script)

    def is_v2(self):
        return "cgroup.controllers" in self.on_node(self.nodes[0], "ls /sys/fs/cgroup")

    def weights(self, node, cgroups=("/kubepods.slice", "/system.slice")):
        """Read the weights from the cgroups' files."""
        file = "/sys/fs/cgroup{}/cpu.weight" if self.is_v2() else "/sys/fs/cgroup/cpu{}/cpu.shares"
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

    def margin(self, kubeconfig=None):
        """Run `lab margin`, by default with the role of role.yaml. Return each node's group."""
        wait_for(lambda: all(map(self.reports_its_use, self.nodes)))
        argv = [
            *LAB,
            "margin",
            "--kubeconfig",
            str(kubeconfig or self.limited_kubeconfig),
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
            node: group
            for group in survey["groups"]
            for node in group["nodes"]
            if node in self.nodes
        }

    def reports_its_use(self, node):
        """Return False while a restarted kubelet has no counters yet."""
        try:
            summary = self.kubectl("get", "--raw", f"/api/v1/nodes/{node}/proxy/stats/summary")
        except LabError:
            return False
        return '"pods"' in summary and (self.nodes != WORKERS or '"runtime"' in summary)

    def type_step(self, group, words, node=""):
        """Run the lines of a step that have these words, as a user would. Wait for a DaemonSet."""
        lines = [line for line in group["step"].splitlines() if words in line]
        assert lines, group["step"]
        for line in lines:
            print(f"$ {line}")  # noqa: T201
            program, *arguments = shlex.split(line.replace("NAME", node))
            output = shell.run(
                [kubectl() if program == "kubectl" else program, *arguments], timeout_s=180
            )
            if output.startswith("daemonset"):
                self.await_rollout(output.split()[0])

    def await_rollout(self, daemonset):
        self.kubectl("rollout", "status", "--namespace=kube-system", daemonset, "--timeout=120s")

    def apply_daemonset(self, node):
        """Apply the fix to one node. Only its selector is changed."""
        daemonset = copy.deepcopy(FIX)
        daemonset["spec"]["template"]["spec"]["nodeSelector"]["kubernetes.io/hostname"] = node
        self.apply(daemonset)
        self.await_rollout("daemonset/kubelet-weight")

    def delete_reports(self):
        self.kubectl("delete", "--ignore-not-found", "--cascade=foreground", "-k", str(MANIFESTS))

    def delete_daemonset(self):
        self.kubectl(
            "delete",
            "--ignore-not-found",
            "--cascade=foreground",
            "--filename",
            str(MANIFESTS / "kubelet-weight.yaml"),
        )


def usual_hosts(folder):
    cluster = UsualHosts(folder)
    return _running(cluster, _write_config(cluster))


def plain_kind(folder):
    """Only the network differs from kind's defaults, because the lab's image has no CNI daemon."""
    cni = folder / "cni.json"
    cni.write_text(network.cni_config("10.244.0.0/24"))
    lab_config = main_config().document
    node = {
        "role": "control-plane",
        "image": lab_config["nodes"][0]["image"],
        "extraMounts": [{"hostPath": str(cni), "containerPath": network.CNI_CONFIG_FILE}],
    }
    # This gate lets the kubelet start on a host that withholds capabilities.
    gate = {"kind": "KubeletConfiguration", "featureGates": {"KubeletInUserNamespace": True}}
    config = {
        "kind": "Cluster",
        "apiVersion": lab_config["apiVersion"],
        "name": NAME,
        "networking": {"disableDefaultCNI": True, "kubeProxyMode": "none"},
        "kubeadmConfigPatches": [json.dumps(gate)],
        "nodes": [node],
    }
    file = folder / "kind.json"
    file.write_text(json.dumps(config))
    return _running(UsualHosts(folder, nodes=(CONTROL_PLANE,)), file)


@contextmanager
def _running(cluster, config_file):
    kind = require_kind_binary()
    docker("network", "create", NAME)
    try:
        argv = [
            kind,
            "create",
            "cluster",
            "--config",
            str(config_file),
            "--kubeconfig",
            str(cluster.kubeconfig),
        ]
        shell.run(argv, timeout_s=300, env={"KIND_EXPERIMENTAL_DOCKER_NETWORK": NAME})
        cluster.kubectl("delete", "deployment", "coredns", "--namespace=kube-system")
        shell.run([kind, "load", "docker-image", "--name", NAME, SHELL_IMAGE], timeout_s=180)
        _tag_shell_image(cluster)
        _create_limited_users(cluster)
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


def _tag_shell_image(cluster):
    """Give the image the name in the manifest, so that the manifest can be applied as it is."""
    (container,) = FIX["spec"]["template"]["spec"]["containers"]
    images = "ctr --namespace k8s.io images"
    for node in {CONTROL_PLANE, *cluster.nodes}:
        loaded = f"$({images} list --quiet | grep '{SHELL_IMAGE}$')"
        cluster.on_node(node, f"{images} tag {loaded} {container['image']}")


def _create_limited_users(cluster):
    for file in ("role.yaml", "report-role.yaml"):
        cluster.kubectl("apply", "--filename", str(MANIFESTS / file))

    users = [
        ("margin", "cascade-lab-margin", cluster.limited_kubeconfig),
        ("reports", "cascade-lab-margin-reports", cluster.reports_kubeconfig),
    ]
    config = yaml.safe_load(cluster.kubeconfig.read_text())
    for user, role, kubeconfig in users:
        cluster.kubectl("create", "serviceaccount", user)
        account = f"--serviceaccount=default:{user}"
        cluster.kubectl("create", "clusterrolebinding", user, f"--clusterrole={role}", account)
        config["users"][0]["user"] = {"token": cluster.kubectl("create", "token", user).strip()}
        kubeconfig.write_text(json.dumps(config))

    role = ["--role=cascade-lab-margin-reports", "--namespace=kube-system"]
    cluster.kubectl("create", "rolebinding", "reports", *role, "--serviceaccount=default:reports")
