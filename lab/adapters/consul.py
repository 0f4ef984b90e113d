"""Provides a Consul client for members, the catalog, the leader and the key-value store, based on py-consul.

Every call has a timeout, and every failure raises `Unavailable` with a short reason.
"""

from collections.abc import Callable, Mapping
from contextlib import closing
from dataclasses import dataclass
from typing import Any, Final, TypeVar

from consul import base
from consul.exceptions import ConsulException

from lab.adapters.consul_http import PlainHttp
from lab.adapters.plain_http import as_unavailable
from lab.core.endpoints import HOST
from lab.core.errors import Unavailable

MEMBER_STATES: Final[Mapping[int, str]] = {0: "none", 1: "alive", 2: "leaving", 3: "left", 4: "failed"}
"""This names the values of MemberStatus in serf.go of hashicorp/serf."""

CANARY_NODE: Final = "canary"
"""Canaries are registered under this catalog node. It has no agent, so it is not a member of the gossip pool."""
Result = TypeVar("Result")


@dataclass(frozen=True, slots=True)
class PoolView:
    """Describes the gossip pool as one agent sees it.

    Args:
        name: name of the agent.
        health_score: the agent's Lifeguard score, from 0 (healthy) to 7, or None if it is unknown.
        members: the state of each member, by name.
    """

    name: str
    health_score: int | None
    members: Mapping[str, str]


class _PyConsulClient(base.Consul):
    """Makes py-consul use the lab's HTTP transport."""

    def __init__(self, transport: base.HTTPClient) -> None:
        self._transport = transport
        super().__init__(transport.host, transport.port, scheme=transport.scheme, verify=True)

    def http_connect(self, *_: Any) -> base.HTTPClient:
        return self._transport


class Consul:
    """Queries Consul on a port of 127.0.0.1.

    Args:
        port: selects the servers or the pods' agents.
        timeout_s: time until the first byte of an answer.
        keep: reuse one connection, which stays with one agent behind a Service but is not thread-safe. Otherwise each request opens
            a new connection, and threads can share the client.
    """

    def __init__(self, port: int, *, timeout_s: float = 5.0, keep: bool = True) -> None:
        self._port = port
        self._timeout_s = timeout_s
        self._client = _PyConsulClient(PlainHttp(HOST, port, timeout_s, keep=keep))

    def read(self, key: str, *, consistent: bool = False) -> bytes | None:
        """Return the value of `key`, or None if it does not exist.

        Raises:
            Unavailable: the request timed out or failed, for example without a leader. All other methods raise it too.
        """
        consistency = "consistent" if consistent else "default"
        _, entry = self._call_api(f"read {key}", lambda: self._client.kv.get(key, consistency=consistency))
        return None if entry is None else entry["Value"]

    def write(self, key: str, value: str) -> None:
        """Set `key` through the leader."""
        if not self._call_api(f"write {key}", lambda: self._client.kv.put(key, value)):
            raise Unavailable(f"write {key} to Consul at {HOST}:{self._port}", "refused")

    def members(self) -> dict[str, str]:
        """Return the state (alive, leaving, left or failed) of every member that the agent knows, by name."""
        members = self._call_api("list the members", self._client.agent.members)
        return {member["Name"]: MEMBER_STATES.get(member["Status"], "none") for member in members}

    def leader(self) -> str:
        """Return the leader's address, which is empty if there is no leader."""
        return str(self._call_api("ask for the leader", self._client.status.leader))

    def last_log_term(self) -> int:
        """Return the Raft term of a server's latest log entry. Each new leader writes one, and a failed election does not."""
        info = self._call_api("ask an agent about info", self._client.agent.self)
        return int(info["Stats"]["raft"]["last_log_term"])

    def gossip_stats(self) -> dict[str, str]:
        """Return the agent's `serf_lan` statistics as text, such as `health_score`, `intent_queue` and `failed`."""
        info = self._call_api("ask an agent about info", self._client.agent.self)
        return dict(info["Stats"]["serf_lan"])

    def gossip_pool_view(self) -> PoolView:
        """Return one agent's view of the pool. Each call opens a new connection, so it may reach another agent behind a Service."""
        with closing(Consul(self._port, timeout_s=self._timeout_s)) as agent:
            info = agent._call_api("ask an agent about info", agent._client.agent.self)
            score = info["Stats"]["serf_lan"].get("health_score")
            return PoolView(str(info["Config"]["NodeName"]), None if score is None else int(score), agent.members())

    def healthy_instances(self, service: str) -> set[str]:
        """Return the healthy instances of a service as `NODE:ID`."""
        _, instances = self._call_api(
            f"list the healthy instances of {service}", lambda: self._client.health.service(service, passing=True)
        )
        return {f"{entry['Node']['Node']}:{entry['Service']['ID']}" for entry in instances}

    def register(self, instance: str, service: str, address: tuple[str, int]) -> None:
        """Register an instance in the catalog, as an external deploy engine does. It has no health check, so it counts as healthy."""
        host, port = address
        entry = {"ID": instance, "Service": service, "Address": host, "Port": port}
        self._call_api(f"register {instance}", lambda: self._client.catalog.register(CANARY_NODE, host, entry))

    def deregister(self, instance: str) -> None:
        """Remove an instance from the catalog if it is there."""
        self._call_api(f"deregister {instance}", lambda: self._client.catalog.deregister(CANARY_NODE, instance))

    def close(self) -> None:
        """Close the connections; the next request opens a new one."""
        self._client.http.close()

    def _call_api(self, what: str, call: Callable[[], Result]) -> Result:
        with as_unavailable(f"{what} at Consul {HOST}:{self._port}", self._timeout_s, ConsulException, ValueError, KeyError):
            return call()
