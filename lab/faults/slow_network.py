"""Defines the fault `slow-network`, which delays or drops the packets between two services.

Many kernels lack netem. So iptables rules send the packets of the chosen *path* to a netfilter
queue, where `lab.agent.packet_queue` holds or drops them. Every path passes the core node. The
rules are in its FORWARD chain, which sees the pods' own addresses behind any Service, and none of
the kubelet's health checks.

A request on a new connection pays for two round trips. Packets keep their order, so the jitter
changes the delay several times a second, and not with each packet. The measured delay is twice the
mean time that a packet spent in the queue.
"""

from collections.abc import Mapping
from itertools import permutations, product
from typing import Literal, Self, get_args

from pydantic import Field, model_validator

from lab.agent.commands import Handlers
from lab.core.cluster import Cluster
from lab.core.errors import Refused, Unavailable
from lab.core.formatting import number, pluralize
from lab.faults.fault import Fault
from lab.faults.firewall import Chain
from lab.faults.partition_broker import BROKER_PORTS
from lab.faults.reach import format_percent

NetworkPath = Literal[
    "clients-to-kafka", "clients-to-consul", "between-consul-servers", "balancer-to-app"
]
PATH_WORDS = {
    "clients-to-kafka": "between Kafka and its clients",
    "clients-to-consul": "between Consul's servers and their clients",
    "between-consul-servers": "between Consul's servers",
    "balancer-to-app": "between the load balancer and the app",
}
_TARGET_BY_PATH = {
    "clients-to-kafka": "shippers",
    "clients-to-consul": "agents",
    "between-consul-servers": "consul",
    "balancer-to-app": "balancer",
}

KERNEL_OPTION = "CONFIG_NETFILTER_XT_TARGET_NFQUEUE"
_CONSUL_PORTS = "8300,8301,8302,8500"
_APP_PORT = 8080


class SlowNetwork(Fault):
    """Add a round-trip time to one path, or drop its packets. Each direction gets half of the time,
    and all of the loss.
    """

    fault: Literal["slow-network"]
    title = "Network slow"
    only_on_kind = "it changes the firewall of a node"

    path: NetworkPath = Field(
        description="the clients include the lab's own probes; two faults on different paths may "
        "overlap"
    )
    delay_ms: float = Field(0, ge=0, le=10_000, description="time that is added to each round trip")
    jitter_ms: float = Field(
        0,
        ge=0,
        le=10_000,
        description="the added time varies by up to this much, and packets keep their order",
    )
    loss_ratio: float = Field(
        0, ge=0, le=1, description="share of the packets to drop; 1 partitions the path"
    )

    @model_validator(mode="after")
    def _require_an_effect(self) -> Self:
        if not self.delay_ms and not self.loss_ratio:
            raise ValueError("slow-network needs delay_ms or loss_ratio, such as delay_ms: 100 ms")
        if self.jitter_ms > self.delay_ms:
            raise ValueError(
                f"jitter_ms ({self.jitter_ms:g}) must be at most delay_ms ({self.delay_ms:g})"
            )
        return self

    @property
    def target(self) -> str:  # type: ignore[override]  # Here it varies by setting.
        # A fault on the broker counts as an outage of Kafka, which only a total loss is.
        if self.path == "clients-to-kafka" and self.loss_ratio == 1:
            return "broker"
        return _TARGET_BY_PATH[self.path]

    @property
    def own_links(self) -> tuple[int, ...]:  # type: ignore[override]
        if self.path == "clients-to-kafka":
            return (0, 1)  # Kafka is away, and the logs pile up.
        if self.path == "balancer-to-app":
            return (8,)  # The load balancer fails.
        return (6,)  # Consul is slow.

    @property
    def exclusive_name(self) -> str:
        return f"{self.fault} on {self.path}"

    @property
    def blast_radius(self) -> str:
        return f"the packets {PATH_WORDS[self.path]}"

    @property
    def _queue_number(self) -> int:
        """Each path has a queue and a chain of its own, so that faults on two paths can overlap."""
        return get_args(NetworkPath).index(self.path) + 1

    @property
    def _chain(self) -> Chain:
        return Chain(f"LAB-SLOW-{self._queue_number}", hooks=("FORWARD",), table="mangle")

    def require_support(self, cluster: Cluster) -> None:
        # The trial changes nothing, because its network namespace ends with the command.
        add_rule = f"{self._chain.iptables} -A FORWARD -j NFQUEUE"
        trial = cluster.nodes.run(cluster.core, ["unshare", "--net", *add_rule.split()])
        if trial.code != 0:
            output = trial.output.strip()[-200:]
            raise Refused(
                "use the fault slow-network",
                f"the kernel of Docker's machine has no netfilter queue: {output}",
                f"use a kernel with {KERNEL_OPTION}; lab doctor checks this machine",
            )

    def inject(self, cluster: Cluster) -> None:
        one_way = {
            "delay_s": self.delay_ms / 2 / 1000,
            "jitter_s": self.jitter_ms / 2 / 1000,
            "loss_ratio": self.loss_ratio,
            "seed": self._seed,
        }
        cluster.nodes.send_to(cluster.core, Handlers.start_delay, self._queue_number, one_way)
        self._chain.install(cluster, cluster.core, self._rules(cluster))

    def _rules(self, cluster: Cluster) -> list[str]:
        """Return the iptables rules that send both directions of the path to its queue."""
        # With the bypass, packets flow again as soon as the program that holds them is gone.
        to_queue = f"-j NFQUEUE --queue-num {self._queue_number} --queue-bypass"

        if self.path == "clients-to-kafka":
            return [f"-p tcp -m multiport --ports {','.join(BROKER_PORTS)} {to_queue}"]

        if self.path == "balancer-to-app":
            # The app's pods are on other nodes, unlike the canaries, so their packets pass eth0.
            (balancer,) = _pod_addresses(cluster, "balancer")
            return [
                f"-s {balancer} -o eth0 -p tcp --dport {_APP_PORT} {to_queue}",
                f"-d {balancer} -i eth0 -p tcp --sport {_APP_PORT} {to_queue}",
            ]

        servers = _pod_addresses(cluster, "consul")
        pairs = [f"-s {sender} -d {receiver}" for sender, receiver in permutations(servers, 2)]
        if self.path == "between-consul-servers":
            return [f"{pair} {to_queue}" for pair in pairs]

        # The clients' path is all of the servers' traffic, except that among themselves.
        rules = [f"{pair} -j RETURN" for pair in pairs]
        for direction, protocol in product(("-s", "-d"), ("tcp", "udp")):
            match = f"{direction} {','.join(servers)} -p {protocol}"
            rules.append(f"{match} -m multiport --ports {_CONSUL_PORTS} {to_queue}")
        return rules

    def heal(self, cluster: Cluster) -> None:
        self._chain.remove(cluster, cluster.core)
        cluster.nodes.send(Handlers.end_delay, self._queue_number)

    def is_active(self, cluster: Cluster) -> bool:
        return self._chain.exists(cluster, cluster.core)

    def has_effect(self, cluster: Cluster) -> bool:
        """Return whether any packet was held or dropped."""
        counters = cluster.nodes.send(Handlers.delay_counters, self._queue_number)
        return bool(counters.get("held") or counters.get("dropped"))

    def measure(self, cluster: Cluster) -> dict[str, float | str]:
        counters = cluster.nodes.send(Handlers.delay_counters, self._queue_number)
        if not counters:
            cause = "the program that holds the packets ended before the heal"
            raise Unavailable("read the counters of the delay", cause)

        # A round trip is held twice, once in each direction.
        round_trip_ms = 2 * 1000 * counters["held_s"] / max(1, counters["held"])
        return {
            "path": self.path,
            "delay_ms": round(round_trip_ms, 2),
            "held": counters["held"],
            "dropped": counters["dropped"],
            "not_held": counters["not_held"],
            "cpu_cores": round(counters["cpu_s"] / counters["active_s"], 4),
        }

    @classmethod
    def describe_measured(cls, figures: Mapping[str, float | str]) -> str:
        held = int(figures["held"])
        dropped = int(figures["dropped"])
        not_held = int(figures["not_held"])
        total = held + dropped + not_held

        clauses = []
        if held and figures["delay_ms"]:
            delay = number(float(figures["delay_ms"]), "ms")
            clauses.append(f"added {delay} to each round trip")
        if dropped:
            loss = format_percent(round(dropped / total, 3))
            clauses.append(f"dropped {dropped:,} of them ({loss})")
        if not_held:
            clauses.append(f"could not hold {not_held:,} of them")
        if not dropped and not not_held:
            clauses.append("held all of them")

        path = PATH_WORDS[str(figures["path"])]
        return f"On {pluralize(total, 'packet')} {path}, the lab {', and '.join(clauses)}."


def _pod_addresses(cluster: Cluster, component: str) -> list[str]:
    addresses = [pod.address for pod in cluster.list_pods(component) if pod.address]
    if not addresses:
        raise Unavailable(f"find the pods of {component}", "none has an address")
    return addresses
