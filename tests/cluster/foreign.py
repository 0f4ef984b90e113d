"""Creates a stand-in for an existing cluster: kind with default timers and no host ports, a registry with a password, and kwok nodes.

The lab gets only its kubeconfig. All addresses are in the lab's range, which this machine routes nowhere else.
"""

import base64
import contextlib
import json
import os
import signal
import socket
import sys
from pathlib import Path

from lab.adapters import shell
from lab.clusters.kind import cluster, engine, host, network
from lab.core.paths import cache
from lab.images import golang
from lab.images.table import image_of_part
from tests.cluster.command import docker, wait_for
from tests.support.fakes import FakeProgress
from tests.support.stand_ins import install_registry

NAME = "staging"
CONTEXT = f"kind-{NAME}"
CONTROL, CORE, *APPS = NODES = [
    f"{NAME}-control-plane",
    f"{NAME}-worker",
    *(f"{NAME}-worker{number}" for number in (2, 3, 4)),
]
SUBNET, GATEWAY, PODS, SERVICES = (
    "198.19.178.0/24",
    "198.19.178.1",
    "198.19.64.0/20",
    "198.19.80.0/20",
)
HOST = "127.0.0.1:15999"
REGISTRY = f"{HOST}/team"
LOGIN = {"auths": {HOST: {"auth": base64.b64encode(b"team:sesame").decode()}}}
PASSWORDS = "team:$2b$04$abcdefghijklmnopqrstuuinwY/tkBVrn3xrxQI/TgnMHhkvl85RW\n"
KWOK = "sigs.k8s.io/kwok@v0.8.0"
PODS_WEIGHT = 624
"""The pods have this CPU weight on a node with 16 cores and cgroup v2, where the kubelet and the runtime have 100."""
WEIGHTS = {
    "kubelet-kubepods.slice": PODS_WEIGHT,
    "kubelet.service": 100,
    "kubelet.slice": PODS_WEIGHT,
    "system.slice": 100,
}
CORES = {CORE: 0.6, **dict.fromkeys(APPS, 0.3)}


class Foreign:
    """Manages the cluster, and keeps its files in `folder`."""

    def __init__(self, folder: Path):
        self.folder = folder
        self.kubeconfig = folder / "kubeconfig"
        self.login = folder / "docker" / "config.json"
        self.plugin_folder = folder / "login-plugin"

    def kubectl(self, *words, stdin=None):
        if stdin is not None:
            (self.folder / "stdin").write_text(json.dumps(stdin))
        argv = [
            str(golang.binary_path("kubectl")),
            "--kubeconfig",
            str(self.kubeconfig),
            "--context",
            CONTEXT,
            *words,
        ]
        return shell.run(
            argv, timeout_s=300, stdin=None if stdin is None else self.folder / "stdin"
        )

    def create(self):
        engine.ensure_engine(FakeProgress())
        install_registry(FakeProgress())
        host.apply_host_settings(cluster.open_main().nodes.transport)  # `lab down` undoes this.
        docker("network", "create", "--subnet", SUBNET, "--gateway", GATEWAY, NAME)
        (self.folder / "kind.json").write_text(json.dumps(_config()))
        create = [
            cluster.require_kind_binary(),
            "create",
            "cluster",
            "--config",
            str(self.folder / "kind.json"),
            "--kubeconfig",
            str(self.kubeconfig),
        ]
        shell.run(create, timeout_s=300, env={"KIND_EXPERIMENTAL_DOCKER_NETWORK": NAME})
        self._connect()
        self._serve_images()
        real = {"spec": {"template": {"spec": {"nodeSelector": {"real": "yes"}}}}}
        self.kubectl(
            "patch",
            "daemonset",
            "kube-proxy",
            "--namespace=kube-system",
            "--patch",
            json.dumps(real),
        )
        self.kubectl(
            "patch",
            "deployment",
            "coredns",
            "--namespace=kube-system",
            "--patch-file",
            str(COREDNS),
        )
        self.kubectl("wait", "--for=condition=Ready", "--all", "nodes", "--timeout=120s")
        for made in ("daemonset/kube-proxy", "deployment/coredns"):
            self.kubectl("rollout", "status", made, "--namespace=kube-system", "--timeout=120s")
        self._start("kwok", *kwok(), f"--kubeconfig={self.kubeconfig}", *KWOK_OPTIONS)

    def remove(self):
        for file in self.folder.glob("*.pid"):
            with contextlib.suppress(ProcessLookupError):
                os.kill(int(file.read_text()), signal.SIGKILL)
            file.unlink()
        shell.run_unchecked(["docker", "rm", "--force", "--volumes", *NODES], timeout_s=120)
        shell.run_unchecked(["docker", "network", "rm", NAME], timeout_s=60)

    def limit_cpu(self):
        """Give the nodes the CPU limits and weights of cloud instances."""
        for node, cores in CORES.items():
            docker("update", f"--cpus={cores}", node)
        for node in APPS:
            for unit, weight in WEIGHTS.items():
                docker(
                    "exec",
                    node,
                    "systemctl",
                    "set-property",
                    "--runtime",
                    unit,
                    f"CPUWeight={weight}",
                )

    def reserve_nodes(self):
        self.kubectl("label", "node", CORE, "lab.role=core")
        self.kubectl("label", "node", *APPS, "lab.role=app")
        self.kubectl("taint", "node", CORE, *APPS, "lab.role:NoSchedule")

    def add_fake_nodes(self, numbers):
        """Add kwok nodes, which run no pods."""
        about = {"annotations": {"kwok.x-k8s.io/node": "fake"}, "labels": {"type": "kwok"}}
        spec = {"taints": [{"key": "kwok.x-k8s.io/node", "effect": "NoSchedule"}]}
        nodes = [
            {
                "apiVersion": "v1",
                "kind": "Node",
                "metadata": {"name": f"fake-{n}", **about},
                "spec": spec,
            }
            for n in numbers
        ]
        self.kubectl(
            "create",
            "--validate=false",
            "-f",
            "-",
            stdin={"apiVersion": "v1", "kind": "List", "items": nodes},
        )
        wait_for(
            lambda: all(
                " Ready " in line
                for line in self.kubectl("get", "nodes", "--no-headers").splitlines()
            ),
            180,
        )

    def objects(self):
        """Return all objects except events and kwok nodes, without the fields that controllers keep changing."""
        kinds = [
            kind
            for kind in self.kubectl("api-resources", "--verbs=list,watch", "--output=name").split()
            if "events" not in kind
        ]
        found = {}
        for item in json.loads(
            self.kubectl("get", ",".join(kinds), "--all-namespaces", "--output=json")
        )["items"]:
            about = item["metadata"]
            about.get("annotations", {}).pop(
                "node.alpha.kubernetes.io/ttl", None
            )  # This annotation depends on the number of nodes.
            fields = (
                about["uid"],
                about.get("labels"),
                about.get("annotations"),
                item.get("data"),
                item.get("rules"),
            )
            found[item["kind"], about.get("namespace"), about["name"]] = (
                *fields,
                item["kind"] != "Lease" and item.get("spec"),
            )
        return {name: fields for name, fields in found.items() if not name[2].startswith("fake-")}

    def as_user(self, name, server=None):
        """Return a kubeconfig with the context `name`, whose user has no permissions and logs in with expiring_login.py."""
        self.kubectl("create", "serviceaccount", name)
        config = json.loads(self.kubectl("config", "view", "--raw", "--output=json"))
        self.plugin_folder.mkdir(mode=0o700)
        (self.plugin_folder / "token").write_text(self.kubectl("create", "token", name).strip())
        (self.plugin_folder / "sa.key").write_text(
            docker("exec", CONTROL, "cat", "/etc/kubernetes/pki/sa.key") + "\n"
        )
        (self.plugin_folder / "issued").touch()
        plugin = {
            "command": sys.executable,
            "args": ["-I", str(LOGIN_PLUGIN), str(self.plugin_folder)],
            "interactiveMode": "Never",
        }
        config["users"] = [
            {
                "name": name,
                "user": {"exec": {"apiVersion": "client.authentication.k8s.io/v1", **plugin}},
            }
        ]
        config["contexts"] = [{"name": name, "context": {"cluster": CONTEXT, "user": name}}]
        config["clusters"][0]["cluster"] |= {"server": server} if server else {}
        (file := self.folder / f"{name}.kubeconfig").write_text(
            json.dumps({**config, "current-context": name})
        )
        return file

    def take_issued_tokens(self):
        """Return the tokens that the login plugin has issued since the last call, as one list per kubectl process."""
        file, by_pid = self.plugin_folder / "issued", {}
        for pid, token in map(str.split, file.read_text().splitlines()):
            by_pid.setdefault(pid, []).append(token)
        file.write_text("")
        return list(by_pid.values())

    def _connect(self):
        addresses = {
            node: docker(
                "inspect", "--format={{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}", node
            )
            for node in NODES
        }
        ranges = network.assign_pod_cidrs(NODES, PODS)
        for node in NODES:
            routes = [
                f"ip route replace {ranges[other]} via {addresses[other]}"
                for other in NODES
                if other != node
            ]
            script = "; ".join(
                [
                    f"ip route replace unreachable {SERVICES}",
                    *routes,
                    f'mkdir -p /etc/cni/net.d; echo "$0" > {network.CNI_CONFIG_FILE}',
                ]
            )
            docker("exec", node, "sh", "-ec", script, network.cni_config(ranges[node]))

    def _serve_images(self):
        """Start one registry on loopback for Docker, and one with the same storage on the cluster's network for the nodes."""
        self.login.parent.mkdir(exist_ok=True)
        self.login.write_text(json.dumps(LOGIN))
        (self.folder / "passwords").write_text(PASSWORDS)
        for address in ("127.0.0.1", GATEWAY):
            config = {
                "version": 0.1,
                "log": {"level": "error"},
                "storage": {"filesystem": {"rootdirectory": str(cache() / "look-alikes" / "team")}},
                "auth": {"htpasswd": {"realm": NAME, "path": str(self.folder / "passwords")}},
                "http": {"addr": HOST.replace("127.0.0.1", address)},
            }
            (file := self.folder / f"registry-{address}.yml").write_text(json.dumps(config))
            self._start(file.stem, "docker-registry", "serve", file)
        wait_for(_registry_listens, 30)

    def _start(self, name, *argv):
        (self.folder / f"{name}.pid").write_text(
            str(shell.spawn(list(map(str, argv)), log=self.folder / f"{name}.log"))
        )


LOGIN_PLUGIN = Path(__file__).with_name("expiring_login.py")
COREDNS = Path(__file__).parents[2] / "manifests" / "coredns-patch.yaml"
KWOK_OPTIONS = (
    "--manage-nodes-with-annotation-selector=kwok.x-k8s.io/node=fake",
    "--node-lease-duration-seconds=120",  # Two cores can handle a thousand nodes that renew their leases every 30 s.
    "--node-ip=198.19.179.1",
    "--cidr=198.19.180.1/24",
)


def _config():
    image, (_, port) = image_of_part("kindest-node").tag, HOST.split(":")
    return {
        "kind": "Cluster",
        "apiVersion": "kind.x-k8s.io/v1alpha4",
        "name": NAME,
        "networking": {"podSubnet": PODS, "serviceSubnet": SERVICES, "disableDefaultCNI": True},
        "kubeadmConfigPatches": [
            json.dumps(
                {"kind": "KubeletConfiguration", "featureGates": {"KubeletInUserNamespace": True}}
            ),
            json.dumps(
                {
                    "kind": "ClusterConfiguration",
                    "controllerManager": {"extraArgs": {"allocate-node-cidrs": "false"}},
                }
            ),
        ],
        "containerdConfigPatches": [
            f'[plugins."io.containerd.grpc.v1.cri".registry.mirrors."{HOST}"]\nendpoint = ["http://{GATEWAY}:{port}"]'
        ],
        "nodes": [
            {
                "role": "worker" if number else "control-plane",
                "image": image,
                "labels": {"real": "yes"},
            }
            for number in range(len(NODES))
        ],
    }


def kwok():
    """Return the kwok command, with its stages that make nodes Ready at once. The first call compiles it, which takes two minutes."""
    program, go = golang.binary_path("kwok"), str(golang.find_go())
    env = {**golang.go_environment(), "GOBIN": str(program.parent)}
    if not program.exists():
        shell.run(
            [
                go,
                "install",
                golang.NO_DEBUG_INFO,
                "-ldflags=-s -w",
                KWOK.replace("@", "/cmd/kwok@"),
            ],
            timeout_s=1800,
            env=env,
        )
    stages = (
        Path(
            json.loads(shell.run([go, "mod", "download", "-json", KWOK], timeout_s=600, env=env))[
                "Dir"
            ]
        )
        / "kustomize/stage/node"
    )
    return [
        program,
        *(
            f"--config={file}"
            for kind in ("fast", "heartbeat-with-lease")
            for file in (stages / kind).glob("node-*.yaml")
        ),
    ]


def _registry_listens():
    with socket.socket() as client:
        return client.connect_ex(("127.0.0.1", int(HOST.split(":")[1]))) == 0
