"""Delays or drops the packets of one path. Every path passes the core node, whose rules send its packets to `lab.agent.packet_queue`.

The rules are in the FORWARD chain, which sees the pods' own addresses behind any Service, and none of the kubelet's health checks.
"""

from collections.abc import Mapping
from itertools import permutations
from typing import Literal, get_args

from pydantic import Field, model_validator

from lab.agent.commands import Handlers
from lab.core.cluster import Cluster
from lab.core.errors import Refused, Unavailable
from lab.core.formatting import number, pluralize
from lab.faults.fault import Fault
from lab.faults.partition_broker import BROKER_PORTS
from lab.faults.reach import format_percent

NetworkPath = Literal["clients-to-kafka", "clients-to-consul", "between-consul-servers", "balancer-to-app"]
PATH_WORDS = {
    "clients-to-kafka": "between Kafka and its clients",
    "clients-to-consul": "between Consul's servers and their clients",
    "between-consul-servers": "between Consul's servers",
    "balancer-to-app": "between the load balancer and the app",
}
_TARGETS = {
    "clients-to-kafka": "shippers",
    "clients-to-consul": "agents",
    "between-consul-servers": "consul",
    "balancer-to-app": "balancer",
}
_OWN_LINKS = {"clients-to-kafka": (0, 1), "balancer-to-app": (8,)}
_CONSUL_PORTS = "-m multiport --ports 8300,8301,8302,8500"
_APP_PORT = 8080
_IPTABLES = "iptables -w -t mangle"
KERNEL_OPTION = "CONFIG_NETFILTER_XT_TARGET_NFQUEUE"


class SlowNetwork(Fault):
    """Add a round-trip time to one path, or drop its packets. Each direction gets half of the time, and all of the loss."""

    fault: Literal["slow-network"]
    title = "Network slow"
    only_on_kind = "it changes the firewall of a node"
    path: NetworkPath = Field(description="the clients include the lab's own probes; two faults on different paths may overlap")
    delay_ms: float = Field(0, ge=0, le=10_000, description="time that is added to each round trip")
    jitter_ms: float = Field(0, ge=0, le=10_000, description="the added time varies by up to this much, and packets keep their order")
    loss_ratio: float = Field(0, ge=0, le=1, description="share of the packets to drop; 1 partitions the path")

    @model_validator(mode="after")
    def _require_an_effect(self) -> "SlowNetwork":
        if not self.delay_ms and not self.loss_ratio:
            raise ValueError("slow-network needs delay_ms or loss_ratio, such as delay_ms: 100 ms")
        if self.jitter_ms > self.delay_ms:
            raise ValueError(f"jitter_ms ({self.jitter_ms:g}) must be at most delay_ms ({self.delay_ms:g})")
        return self

    @property
    def target(self) -> str:  # type: ignore[override]  # Other faults have one target whatever their settings.
        return "broker" if (self.path, self.loss_ratio) == ("clients-to-kafka", 1) else _TARGETS[self.path]

    @property
    def own_links(self) -> tuple[int, ...]:  # type: ignore[override]
        return _OWN_LINKS.get(self.path, (6,))

    @property
    def exclusive_name(self) -> str:
        return f"{self.fault} on {self.path}"

    @property
    def blast_radius(self) -> str:
        return f"the packets {PATH_WORDS[self.path]}"

    @property
    def _queue(self) -> int:
        return get_args(NetworkPath).index(self.path) + 1

    @property
    def _chain(self) -> str:
        return f"LAB-SLOW-{self._queue}"

    def require_support(self, cluster: Cluster) -> None:
        """Try a rule in a network namespace that ends with the command."""
        tried = cluster.nodes.run(cluster.core, ["unshare", "--net", *_IPTABLES.split(), "-A", "FORWARD", "-j", "NFQUEUE"])
        if tried.code:
            cause = f"the kernel of Docker's machine has no netfilter queue: {tried.output.strip()[-200:]}"
            raise Refused("use the fault slow-network", cause, f"use a kernel with {KERNEL_OPTION}; lab doctor checks this machine")

    def inject(self, cluster: Cluster) -> None:
        one_way = {"delay_s": self.delay_ms / 2000, "jitter_s": self.jitter_ms / 2000, "loss_ratio": self.loss_ratio, "seed": self._seed}
        cluster.nodes.send_to(cluster.core, Handlers.start_delay, self._queue, one_way)
        begin = [f"{_IPTABLES} -S {self._chain} >/dev/null 2>&1 && exit 0", f"{_IPTABLES} -N {self._chain}"]
        rules = [f"{_IPTABLES} -A {self._chain} {rule}" for rule in self._rules(cluster)]
        cluster.nodes.shell(cluster.core, "\n".join([*begin, *rules, f"{_IPTABLES} -I FORWARD -j {self._chain}"]))

    def _rules(self, cluster: Cluster) -> list[str]:
        hold = f"-j NFQUEUE --queue-num {self._queue} --queue-bypass"
        if self.path == "clients-to-kafka":
            return [f"-p tcp -m multiport --ports {','.join(BROKER_PORTS)} {hold}"]
        if self.path == "balancer-to-app":  # The app's pods are on other nodes, unlike the canaries.
            (balancer,) = _addresses(cluster, "balancer")
            directions = (f"-s {balancer} -o eth0 -p tcp --dport {_APP_PORT}", f"-d {balancer} -i eth0 -p tcp --sport {_APP_PORT}")
            return [f"{direction} {hold}" for direction in directions]
        servers = _addresses(cluster, "consul")
        among_servers = [f"-s {first} -d {second}" for first, second in permutations(servers, 2)]
        if self.path == "between-consul-servers":
            return [f"{pair} {hold}" for pair in among_servers]
        with_clients = [f"-{end} {','.join(servers)} -p {protocol} {_CONSUL_PORTS} {hold}" for end in "sd" for protocol in ("tcp", "udp")]
        return [*(f"{pair} -j RETURN" for pair in among_servers), *with_clients]

    def heal(self, cluster: Cluster) -> None:
        steps = (
            f"{_IPTABLES} -S {self._chain} >/dev/null 2>&1 || exit 0",
            f"while {_IPTABLES} -D FORWARD -j {self._chain} 2>/dev/null; do :; done",
            f"{_IPTABLES} -F {self._chain}",
            f"{_IPTABLES} -X {self._chain}",
        )
        cluster.nodes.shell(cluster.core, "\n".join(steps))
        cluster.nodes.send(Handlers.end_delay, self._queue)

    def is_active(self, cluster: Cluster) -> bool:
        return cluster.nodes.run(cluster.core, [*_IPTABLES.split(), "-S", self._chain]).code == 0

    def has_effect(self, cluster: Cluster) -> bool:
        """Return whether the path has had a packet."""
        counted = cluster.nodes.send(Handlers.delay_counters, self._queue)
        return bool(counted.get("held") or counted.get("dropped"))

    def measure(self, cluster: Cluster) -> dict[str, float | str]:
        if not (counted := cluster.nodes.send(Handlers.delay_counters, self._queue)):
            raise Unavailable("read the counters of the delay", "the program that holds the packets ended before the heal")
        round_trip_ms = 2000 * counted["held_s"] / max(1, counted["held"])
        packets = {name: counted[name] for name in ("held", "dropped", "not_held")}
        return {
            "path": self.path,
            "delay_ms": round(round_trip_ms, 2),
            **packets,
            "cpu_cores": round(counted["cpu_s"] / counted["active_s"], 4),
        }

    @classmethod
    def describe_measured(cls, figures: Mapping[str, float | str]) -> str:
        held, dropped, not_held = (int(figures[name]) for name in ("held", "dropped", "not_held"))
        total = held + dropped + not_held
        deeds = []
        if held and figures["delay_ms"]:
            deeds.append(f"added {number(float(figures['delay_ms']), 'ms')} to each round trip")
        if dropped:
            deeds.append(f"dropped {dropped:,} of them ({format_percent(round(dropped / total, 3))})")
        if not_held:
            deeds.append(f"could not hold {not_held:,} of them")
        if not dropped and not not_held:
            deeds.append("held all of them")
        return f"On {pluralize(total, 'packet')} {PATH_WORDS[str(figures['path'])]}, the lab {', and '.join(deeds)}."


def _addresses(cluster: Cluster, component: str) -> list[str]:
    if not (addresses := [pod.address for pod in cluster.list_pods(component) if pod.address]):
        raise Unavailable(f"find the pods of {component}", "none has an address")
    return addresses
