"""Implements `lab.core.cluster.BrokerQuota` for the lab's Kafka."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from contextlib import closing
from dataclasses import dataclass
from itertools import accumulate
from statistics import linear_regression

from lab.adapters.kafka_quota import LoggedProduce, QuotaClient, parse_request_log
from lab.adapters.kube import PODS, Kube
from lab.core.clock import Clock
from lab.core.cluster import Producers

BROKER_LOG_PATH = f"{PODS}/kafka-0/log"
METRICS_TOPIC = "metrics"
"""The pods' metrics sidecars write to this topic (images/workload/metrics.py). Their small rate must never decide the quota."""
REQUESTS_SPAN_S_MIN = 8.0
"""Requests must be spread over this time to give a rate. Filebeat's flushes are 10 s apart."""


@dataclass(frozen=True, slots=True)
class KafkaQuota:
    """Uses a new connection for each call, so that any thread may call, and a throttled connection delays nothing else."""

    clock: Clock
    port: int
    open_kube: Callable[[], Kube]

    def start_measuring(self) -> None:
        """Turn the broker's request log on. Without JMX, nothing else names the client ids."""
        with self._connect() as client:
            client.set_request_log(enabled=True)

    def finish_measuring(self) -> Producers | None:
        """Turn the request log off, and return the producers in it. The broker is new in each run, and so is its log."""
        with self._connect() as client:
            client.set_request_log(enabled=False)
        with closing(self.open_kube()) as kube:
            return measure_producers(parse_request_log(kube.text(BROKER_LOG_PATH)))

    def set(self, bytes_per_s: int) -> None:
        """Set the default quota of each client id."""
        with self._connect() as client:
            client.set_default_quota(bytes_per_s)

    def read(self) -> float | None:
        """Return the default quota, or None."""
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


def measure_producers(requests: Iterable[LoggedProduce]) -> Producers | None:
    """Return the client ids and the normal rate of the busiest kind of producer, or None if it has no rate.

    Client ids that write to the same topics are of one kind, and have its mean rate. In a short time, one pod gets more of the users'
    requests than another by chance.
    """
    by_client: defaultdict[str, list[LoggedProduce]] = defaultdict(list)
    for request in requests:
        by_client[request.client_id].append(request)
    kinds: defaultdict[frozenset[str], list[str]] = defaultdict(list)
    for client_id, sent in by_client.items():
        kinds[frozenset(topic for request in sent for topic in request.topics)].append(client_id)
    kinds.pop(frozenset({METRICS_TOPIC}), None)
    if not kinds:
        return None
    busiest = max(kinds.values(), key=lambda ids: sum(request.size_bytes for name in ids for request in by_client[name]) / len(ids))
    bytes_per_s = _bytes_per_s([request for client_id in busiest for request in by_client[client_id]])
    return Producers(tuple(sorted(busiest)), bytes_per_s / len(busiest)) if bytes_per_s else None


def _bytes_per_s(requests: Sequence[LoggedProduce]) -> float:
    """Return the slope of the bytes sent so far, or 0. Unlike their sum, it does not depend on how many flushes the measurement caught."""
    ordered = sorted(requests, key=lambda request: request.at_s)
    times_s = [request.at_s - ordered[0].at_s for request in ordered]
    if times_s[-1] < REQUESTS_SPAN_S_MIN:
        return 0.0
    return linear_regression(times_s, list(accumulate(request.size_bytes for request in ordered))).slope
