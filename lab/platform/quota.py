"""Controls Kafka's produce quota, and measures the producers' normal rate as a basis for it.

Kafka applies the default quota to each client id separately. The ids and their rates come from the
broker's request log, because without JMX nothing else names the client ids.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from contextlib import closing
from dataclasses import dataclass, field
from itertools import accumulate
from statistics import linear_regression

from lab.adapters.kafka_quota import LoggedProduce, QuotaClient, parse_request_log
from lab.adapters.kube import PODS, Kube
from lab.core.clock import Clock
from lab.core.cluster import Producers

BROKER_LOG_PATH = f"{PODS}/kafka-0/log"
METRICS_TOPIC = "metrics"
"""The pods' metrics sidecars write to this topic (images/workload/metrics.py)."""
REQUESTS_SPAN_S_MIN = 8.0
"""Requests must be spread over this time to give a rate. Filebeat's flushes are 10 s apart."""


@dataclass(frozen=True, slots=True)
class KafkaQuota:
    """Implements `lab.core.cluster.BrokerQuota` for the lab's Kafka.

    Each call has its own connection, so any thread may call, and throttling delays no other call.
    """

    clock: Clock
    port: int
    open_kube: Callable[[], Kube]

    def start_measuring(self) -> None:
        """Turn the broker's request log on."""
        with self._connect() as client:
            client.set_request_log(enabled=True)

    def finish_measuring(self) -> Producers | None:
        """Turn the request log off, and return the busiest producers in it."""
        with self._connect() as client:
            client.set_request_log(enabled=False)

        # The whole log belongs to this run, because each run has a new broker.
        with closing(self.open_kube()) as kube:
            return measure_producers(parse_request_log(kube.text(BROKER_LOG_PATH)))

    def set(self, bytes_per_s: int) -> None:
        """Set the default quota of each client id."""
        with self._connect() as client:
            client.set_default_quota(bytes_per_s)

    def read(self) -> float | None:
        """Return the default quota in bytes per second, or None if there is none."""
        with self._connect() as client:
            return client.default_quota()

    def remove(self) -> None:
        """Remove the default quota, and turn the request log off."""
        with self._connect() as client:
            client.set_default_quota(None)
            client.set_request_log(enabled=False)

    def throttle_s(self, client_id: str) -> float:
        """Return the delay that the broker now imposes on this client id."""
        with closing(QuotaClient(self.clock, port=self.port, client_id=client_id)) as client:
            return client.throttle_s()

    def _connect(self) -> closing[QuotaClient]:
        return closing(QuotaClient(self.clock, port=self.port))


@dataclass(slots=True)
class _ProducerGroup:
    """Holds the client ids that write to the same topics, and all their requests."""

    client_ids: list[str] = field(default_factory=list)
    requests: list[LoggedProduce] = field(default_factory=list)

    def bytes_per_client(self) -> float:
        return sum(request.size_bytes for request in self.requests) / len(self.client_ids)


def measure_producers(requests: Iterable[LoggedProduce]) -> Producers | None:
    """Return the ids and the mean rate of the busiest group of producers, or None without a rate.

    The rate is the mean of a group, because in a short time one pod gets more of the users'
    requests than another by chance.
    """
    groups = _group_by_topics(requests)
    # The small rate of the metrics sidecars must never decide the quota.
    groups.pop(frozenset({METRICS_TOPIC}), None)
    if not groups:
        return None

    busiest = max(groups.values(), key=_ProducerGroup.bytes_per_client)
    bytes_per_s = _bytes_per_s(busiest.requests)
    if not bytes_per_s:
        return None
    return Producers(tuple(sorted(busiest.client_ids)), bytes_per_s / len(busiest.client_ids))


def _group_by_topics(requests: Iterable[LoggedProduce]) -> dict[frozenset[str], _ProducerGroup]:
    requests_by_client = defaultdict(list)
    topics_by_client: defaultdict[str, set[str]] = defaultdict(set)
    for request in requests:
        requests_by_client[request.client_id].append(request)
        topics_by_client[request.client_id].update(request.topics)

    groups: defaultdict[frozenset[str], _ProducerGroup] = defaultdict(_ProducerGroup)
    for client_id, topics in topics_by_client.items():
        group = groups[frozenset(topics)]
        group.client_ids.append(client_id)
        group.requests += requests_by_client[client_id]
    return groups


def _bytes_per_s(requests: Sequence[LoggedProduce]) -> float:
    """Return the rate of these requests, or 0 if they span too little time."""
    ordered = sorted(requests, key=lambda request: request.at_s)
    times_s = [request.at_s - ordered[0].at_s for request in ordered]
    if times_s[-1] < REQUESTS_SPAN_S_MIN:
        return 0.0

    # Unlike the sum of the bytes, their slope does not depend on how many flushes were caught.
    bytes_so_far = list(accumulate(request.size_bytes for request in ordered))
    return linear_regression(times_s, bytes_so_far).slope
