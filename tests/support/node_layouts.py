"""Generates nodes whose margin is known, laid out as the usual distributions do it.

A `TrueNode` has every cgroup with its weight and use. It computes its margin without the lab's code,
and shows `lab margin` only what a kubelet or a DaemonSet would. lab/margin/README.md gives the
source of each layout.
"""

import math
from dataclasses import dataclass, field, replace

from tests.support.mock_cluster import MockNode

KUBELET, CONTAINERD = "/system.slice/kubelet.service", "/system.slice/containerd.service"
HOST_AGENT = "/system.slice/agent.service"
SESSION = "/user.slice/session-1.scope"


@dataclass(frozen=True)
class Layout:
    """Says where the processes are. `runtime_flag` is the value of --runtime-cgroups."""

    kubelet: str = KUBELET
    runtime: str = CONTAINERD
    pods: str = "/kubepods.slice"
    runtime_flag: str | None = None
    config: dict = field(default_factory=dict)
    enforced_cores: dict = field(default_factory=dict)
    programs: tuple = ("kubelet", "containerd")
    host_agent: str = HOST_AGENT
    has_kubelet_counter: bool = True
    node: dict = field(default_factory=dict)


def _in_one_unit(unit, program):
    path = f"/system.slice/{unit}.service"
    return Layout(path, path, programs=(program, "containerd"))


def _enforced(kube_cores, system_cores, runtime):
    config = {
        "kubeletCgroups": "/kube.slice/kubelet.service",
        "kubeReserved": {"cpu": str(kube_cores)},
        "kubeReservedCgroup": "/kube.slice",
        "systemReserved": {"cpu": str(system_cores)},
        "systemReservedCgroup": "/system.slice",
        "enforceNodeAllocatable": ["pods", "kube-reserved", "system-reserved"],
    }
    return Layout(
        "/kube.slice/kubelet.service",
        runtime,
        runtime_flag="/kube.slice/containerd.service",
        config=config,
        enforced_cores={"/kube.slice": kube_cores, "/system.slice": system_cores},
    )


KIND = Layout(
    "/kubelet.slice/kubelet.service",
    pods="/kubelet.slice/kubelet-kubepods.slice",
    runtime_flag=CONTAINERD,
    node={"provider": "kind://docker/kind/node"},
)
DISTRIBUTIONS = {
    "lab": replace(
        KIND,
        kubelet="/kubeletd.slice/kubelet.service",
        has_kubelet_counter=False,
        node=KIND.node | {"labels": {"lab.role": "app"}},
    ),
    "kind": KIND,
    "k3s": _in_one_unit("k3s-agent", "k3s-agent"),
    "rke2": _in_one_unit("rke2-agent", "kubelet"),
    "kubeadm": Layout(),
    "kubespray": Layout(runtime_flag=CONTAINERD, config={"kubeletCgroups": KUBELET}),
    "kubespray-reserved": _enforced(1, 0.5, "/kube.slice/containerd.service"),
    "microk8s": Layout(
        "/system.slice/snap.microk8s.daemon-kubelite.service",
        "/system.slice/snap.microk8s.daemon-containerd.service",
        pods="/kubepods",
        programs=("kubelite", "containerd"),
    ),
    "k0s": Layout(
        CONTAINERD,
        "/system.slice/k0sworker.service",
        pods="/kubepods",
        runtime_flag=CONTAINERD,
        config={"kubeletCgroups": CONTAINERD, "kubeReservedCgroup": "system.slice"},
    ),
    "talos": Layout(
        "/podruntime/kubelet",
        "/podruntime/runtime",
        pods="/kubepods",
        config={"kubeletCgroups": "/podruntime/kubelet", "systemCgroups": "/system"},
        host_agent="/system/extensions",
        node={"os_image": "Talos (v1.11.2)"},
    ),
    "openshift": Layout(
        runtime="/system.slice/crio.service",
        runtime_flag="/system.slice/crio.service",
        config={
            "systemCgroups": "/system.slice",
            "systemReserved": {"cpu": "500m"},
            "systemReservedCgroup": "/system.slice",
            "enforceNodeAllocatable": ["pods", "system-reserved-compressible"],
        },
        enforced_cores={"/system.slice": 0.5},
        programs=("kubelet", "crio"),
        node={"labels": {"node.openshift.io/os_id": "rhcos"}},
    ),
}
ODD_LAYOUTS = {
    "runtime-left-behind": _enforced(1, 0.25, CONTAINERD),
    "runtime-in-hidden-slice": Layout(runtime="/runtime.slice/containerd.service"),
    "kubelet-in-hidden-slice": Layout("/a.slice/a-b.slice/node.service"),
    "one-name-for-both": Layout(
        "/systemd/system.slice",
        runtime_flag="/systemd/system.slice",
        config={"kubeletCgroups": "systemd/system.slice"},
    ),
    "flag-names-the-slice": Layout(runtime_flag="/system.slice"),
    "other-unit-names": Layout(
        "/runtime.slice/k8s.service",
        "/runtime.slice/cri.service",
        runtime_flag="/runtime.slice/cri.service",
    ),
}
LAYOUTS = DISTRIBUTIONS | ODD_LAYOUTS


def _chain(path):
    """Return a cgroup and its parents, the outermost first, without the root."""
    names = path.strip("/").split("/")
    return ["/" + "/".join(names[: count + 1]) for count in range(len(names))]


@dataclass
class TrueNode:
    """Holds a whole node. `processes` has the cgroup and the cores of each one outside the pods."""

    layout: Layout
    cores: int
    version: int
    processes: dict
    pods_cores: float = 1.0
    by_hand: dict = field(default_factory=dict)

    def weight(self, path):
        reserved = self.layout.enforced_cores
        cores_by_path = {self.layout.pods: self.cores - sum(reserved.values()), **reserved}
        if "Talos" in self.layout.node.get("os_image", "") and self.version == 2:
            cores_by_path |= {"/podruntime": min(4, self.cores), "/podruntime/kubelet": 1}

        if path in self.by_hand:
            return self.by_hand[path]
        if path not in cores_by_path:
            return 1024 if self.version == 1 else 100
        shares = int(cores_by_path[path] * 1024)
        return shares if self.version == 1 else 1 + (shares - 2) * 9999 // 262_142

    def use(self, path):
        return sum(cores for place, cores in self.processes.values() if path in _chain(place))

    def slices(self):
        pods = _chain(self.layout.pods)
        services = (self.layout.kubelet, self.layout.runtime)
        return {next(path for path in _chain(each) if path not in pods) for each in services}

    def margin(self):
        busy = {*_chain(self.layout.pods), *self.slices()}
        margins = []
        for path in self.slices():
            kept_cores = self.cores
            for level in _chain(path):
                parent = level.rpartition("/")[0]
                siblings = [other for other in busy if other.rpartition("/")[0] == parent]
                kept_cores *= self.weight(level) / sum(map(self.weight, siblings))
            margins.append(kept_cores / self.use(path))
        return min(margins)

    def cgroups(self):
        layout = self.layout
        places = (layout.pods, layout.kubelet, layout.runtime)
        return sorted({path for place in places for path in _chain(place)})

    def report(self, uptime_s):
        cpus = f"0-{self.cores - 1}"
        words = [
            f"report: uptime_s={uptime_s} version={self.version} node_cpus={cpus} pod_cpus={cpus}",
            f"kubelet_cpus={cpus} pods={self.layout.pods} kubelet={self.layout.kubelet}",
            f"runtime={self.layout.runtime}",
        ]
        for path in self.cgroups():
            used_us = round(self.use(path) * uptime_s * 1e6)
            words.append(f"cgroup={path},{self.weight(path)},{used_us},max,100000")
        return " ".join(words) + "\n"

    def as_mock(self, name, **fields):
        """Return the node as its kubelet shows it: only the cgroups that its settings name."""
        layout = self.layout
        named = {
            "kubelet": layout.kubelet,
            "runtime": layout.runtime_flag,
            "misc": layout.config.get("systemCgroups"),
        }
        existing = {path for place, _ in self.processes.values() for path in _chain(place)}
        shown = [path for path in sorted(existing) if set(_chain(path)) & set(named.values())]
        use = {service: self.use(path) for service, path in named.items() if path in existing}
        if not layout.has_kubelet_counter:
            del use["kubelet"]

        return MockNode(
            name,
            self.cores,
            self.version,
            weights={path: self.weight(path) for path in (layout.pods, *shown)},
            use=use,
            use_by_cgroup={path: self.use(path) for path in shown},
            process_cores=self.processes["kubelet"][1],
            pods_cores=self.pods_cores,
            outside_pods_cores=sum(cores for _, cores in self.processes.values()),
            config=layout.config,
            **{"log": self.report} | layout.node | fields,
        )


def true_node(layout, cores=64, version=2, kubelet=0.2, runtime=0.3, agent=0.0, **fields):
    processes = {
        "kubelet": (layout.kubelet, kubelet),
        "runtime": (layout.runtime, runtime),
        "agent": (layout.host_agent, agent),
    }
    return TrueNode(layout, cores, version, processes, **fields)


def generate_node(random, layout):
    """Return a node whose margin is between 0.1 and 40, evenly on a logarithmic scale.

    The runtime uses 0.3 to 1.5 times as much as the kubelet. On a third of the nodes, another
    service uses 0.5 to 3 times as much as both. A login session and the kernel add a little.
    """
    runtime = random.uniform(0.3, 1.5)
    agent = random.uniform(0.5, 3) if random.random() < 1 / 3 else random.uniform(0.02, 0.2)
    cores = int(random.choice([2, 4, 8, 16, 32, 64, 96]))
    node = true_node(layout, cores, int(random.choice([1, 2])), 1, runtime, agent * (1 + runtime))
    node.processes["session"] = (SESSION, random.uniform(0, 0.2))
    node.processes["kernel"] = ("/", random.uniform(0.05, 0.5))
    node.pods_cores = random.uniform(0.05, 0.7) * cores

    scale = node.margin() / math.exp(random.uniform(math.log(0.1), math.log(40)))
    node.processes = {name: (path, scale * use) for name, (path, use) in node.processes.items()}
    return node
