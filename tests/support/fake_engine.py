"""Provides a fake container engine and a fake node agent that only record what they are told."""

from types import SimpleNamespace

from lab.adapters.docker import CLUSTER
from lab.clusters.kind.cluster import KindCluster
from lab.clusters.kind.config import main_config, neighbour_config
from lab.core.errors import Unavailable
from tests.support.fakes import FakeClock


class FakeDocker:
    """Holds the nodes of each cluster, which all run containerd. `caps` and `paused` record the requests."""

    def __init__(self, *here):
        self.clusters = {
            config.name: list(config.roles)
            for config in (main_config(), neighbour_config(0), neighbour_config(1))
            if config.name in here
        }
        self.states = {}
        self.started = "at noon"
        self.image = "cascade-lab/node-app:v1"
        self.has_rebuilt_images = False
        self.caps = {}
        self.paused = []
        self.cpus = {}
        self.network = True
        self.agent = True

    def info(self):
        return {
            "NCPU": 2,
            "MemTotal": 2**34,
            "KernelVersion": "6.1",
            "Architecture": "x86_64",
            "CgroupVersion": "2",
        }

    def nodes(self, cluster=CLUSTER):
        there = self.clusters.get(cluster, [])
        return [
            SimpleNamespace(
                name=name, id=f"id-{name}", state=self.states.get(name, "running"), image=""
            )
            for name in there
        ]

    def inspect(self, name):
        return {
            "State": {"StartedAt": self.started},
            "Config": {"Image": self.image},
            "HostConfig": {"CpusetCpus": self.cpus.get(name, "")},
        }

    def has_current_image(self, name):
        return not self.has_rebuilt_images

    def foreign_nodes(self, cluster=CLUSTER):
        return []

    def node_addresses(self, cluster=CLUSTER):
        first = {name: 1 + 10 * place for place, name in enumerate(self.clusters)}
        return {
            name: f"198.18.1.{first[cluster] + place}"
            for place, name in enumerate(self.clusters.get(cluster, ()))
        }

    def published_ports(self, cluster=CLUSTER):
        return []

    def leftovers(self):
        return [f"container {name}" for nodes in self.clusters.values() for name in nodes]

    def ensure_network(self, subnet):
        self.network = True

    def remove_network(self):
        assert not self.clusters, "a network with nodes cannot be removed"
        self.network = False

    def counters_folder(self):
        return "/volume/tally"

    def has_agent(self):
        return self.agent

    def remove_agent(self):
        self.agent = False

    def cgroup_parent(self):
        return "/cascadelab"

    def remove_cgroup_parent(self):
        assert not self.agent, "a cgroup with a container cannot be removed"

    def cap(self, name, cores, period_s=0.1):
        self.caps[name] = cores

    def set_cpus(self, name, cpus):
        self.cpus[name] = ",".join(map(str, cpus))

    def pause(self, name):
        self.paused.append(name)


class FakeAgent:
    """Answers each command with its entry in `answers`. `ran` holds the scripts that ran, by node id."""

    def __init__(self, **answers):
        self.answers = {
            "run": [0, ""],
            "save_text": self._keep,
            "load_text": lambda name: self.texts.get(name, ""),
            "counters": {},
            "consul_cgroups": {},
            "priority_weight": 100,
            **answers,
        }
        self.texts = {}
        self.asked = []
        self.ran = {}

    def _keep(self, name, text):
        self.texts[name] = text

    def __call__(self, order, *, within_s=0.0, **words):
        self.asked.append((order, words))
        if order == "run":
            self.ran.setdefault(words["node"], []).extend(words["argv"][-1].split("\n"))
        answer = self.answers.get(order)
        if answer is Unavailable:
            raise Unavailable(f"{order} on a node", "timed out")
        return answer(**words) if callable(answer) else answer


def clusters(docker, agent=None, clock=None):
    """Return the lab's main cluster and two neighbour clusters on this engine."""
    agent = agent or FakeAgent()
    return [
        KindCluster(docker, agent, clock or FakeClock(), config)
        for config in (main_config(), neighbour_config(0), neighbour_config(1))
    ]
