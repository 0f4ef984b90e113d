"""Provides a Consul client for members, the catalog, the leader and the key-value store.

The client wraps py-consul, with the lighter HTTP transport of `lab.adapters.consul_http`. Every
call has a timeout, and every failure raises `Unavailable` with a short reason.
"""

from collections.abc import Mapping
from contextlib import AbstractContextManager, closing
from dataclasses import dataclass
from typing import Any, Final

from consul import base
from consul.exceptions import ConsulException

from lab.adapters.consul_http import PlainHttp
from lab.adapters.plain_http import as_unavailable
from lab.core.endpoints import HOST
from lab.core.errors import Unavailable

MEMBER_STATES: Final = {0: "none", 1: "alive", 2: "leaving", 3: "left", 4: "failed"}
"""These are the values of MemberStatus in serf.go of hashicorp/serf."""

CANARY_NODE: Final = "canary"
"""The lab registers instances under this catalog node. It has no agent, so it does not gossip."""


@dataclass(frozen=True, slots=True)
class PoolView:
    """Describes the gossip pool as one agent sees it.

    Args:
        name: the agent's name.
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


class ConsulClient:
    """Queries Consul on a port of 127.0.0.1.

    Every method raises `Unavailable` if its request times out or fails, as it may without a leader.

    Args:
        port: selects the servers or the pods' agents.
        timeout_s: the time until the first byte of an answer.
        keep: reuse one connection, which stays with one agent behind a Service but is not
            thread-safe. Otherwise each request opens a connection, and threads can share a client.
    """

    def __init__(self, port: int, *, timeout_s: float = 5.0, keep: bool = True) -> None:
        self._port = port
        self._timeout_s = timeout_s
        self._client: Any = _PyConsulClient(PlainHttp(HOST, port, timeout_s, keep=keep))

    def read(self, key: str, *, consistent: bool = False) -> bytes | None:
        """Return the value of `key`, or None if the key does not exist."""
        consistency = "consistent" if consistent else "default"
        with self._translate_errors(f"read {key}"):
            _index, entry = self._client.kv.get(key, consistency=consistency)

        value: bytes | None = None if entry is None else entry["Value"]
        return value

    def write(self, key: str, value: str) -> None:
        """Set `key` through the leader."""
        with self._translate_errors(f"write {key}"):
            is_stored = self._client.kv.put(key, value)
        if not is_stored:
            raise Unavailable(f"write {key} to Consul at {HOST}:{self._port}", "refused")

    def members(self) -> dict[str, str]:
        """Return the state of every member that the agent knows, such as {"pod-1": "alive"}."""
        with self._translate_errors("list the members"):
            members = self._client.agent.members()
        return {member["Name"]: MEMBER_STATES.get(member["Status"], "none") for member in members}

    def leader(self) -> str:
        """Return the leader's address, which is empty if there is no leader."""
        with self._translate_errors("ask for the leader"):
            return str(self._client.status.leader())

    def peers(self) -> list[str]:
        """Return the addresses of the servers that vote in Raft."""
        with self._translate_errors("list the peers"):
            return list(self._client.status.peers())

    def last_log_term(self) -> int:
        """Return the Raft term of a server's latest log entry.

        Each new leader writes an entry, and a failed election does not.
        """
        return int(self._agent_info()["Stats"]["raft"]["last_log_term"])

    def gossip_stats(self) -> dict[str, str]:
        """Return the agent's gossip statistics, such as {"health_score": "0", "failed": "2"}."""
        return dict(self._agent_info()["Stats"]["serf_lan"])

    def gossip_pool_view(self) -> PoolView:
        """Return one agent's view of the pool. Behind a Service, each call may reach another."""
        # Both requests must reach the same agent, so they share a new connection.
        with closing(ConsulClient(self._port, timeout_s=self._timeout_s)) as agent:
            info = agent._agent_info()
            score = info["Stats"]["serf_lan"].get("health_score")
            return PoolView(
                name=str(info["Config"]["NodeName"]),
                health_score=None if score is None else int(score),
                members=agent.members(),
            )

    def healthy_instances(self, service: str) -> set[str]:
        """Return the healthy instances of a service as `NODE:ID`."""
        with self._translate_errors(f"list the healthy instances of {service}"):
            _index, instances = self._client.health.service(service, passing=True)
        return {f"{entry['Node']['Node']}:{entry['Service']['ID']}" for entry in instances}

    def instances(self, service: str) -> list[dict[str, Any]]:
        """Return all instances of a service, each with its `Node`, `Service` and `Checks`."""
        with self._translate_errors(f"list the instances of {service}"):
            _index, instances = self._client.health.service(service)
        return list(instances)

    def register(self, instance: str, service: str, address: tuple[str, int]) -> None:
        """Register an instance in the catalog, as an external deploy engine does.

        The instance has no health check, so it counts as healthy.
        """
        host, port = address
        entry = {"ID": instance, "Service": service, "Address": host, "Port": port}
        with self._translate_errors(f"register {instance}"):
            self._client.catalog.register(CANARY_NODE, host, entry)

    def deregister(self, instance: str) -> None:
        """Remove an instance from the catalog, if it is there."""
        with self._translate_errors(f"deregister {instance}"):
            self._client.catalog.deregister(CANARY_NODE, instance)

    def close(self) -> None:
        """Close the connection. The next request opens a new one."""
        self._client.http.close()

    def _agent_info(self) -> Any:
        with self._translate_errors("ask an agent about info"):
            return self._client.agent.self()

    def _translate_errors(self, action: str) -> AbstractContextManager[None]:
        tried = f"{action} at Consul {HOST}:{self._port}"
        return as_unavailable(tried, self._timeout_s, ConsulException, ValueError, KeyError)
