"""Derives the usual series of Consul, Vault and Kafka from the APIs of these services.

The names are those of prometheus/consul_exporter, of Vault's own telemetry, and of
danielqsj/kafka_exporter.
"""

from collections.abc import Iterator
from contextlib import closing

from lab.adapters.consul import ConsulClient
from lab.adapters.kafka import Broker
from lab.adapters.vault import VaultClient
from lab.core.errors import Unavailable
from lab.experiments.vault import ACTIVE_STATUS
from lab.probes.exporters.watch import SCRAPE_TIMEOUT_S, MetricSample

APP_SERVICE = "app"
"""Only this service's checks are read. A list of all checks would overload a poisoned server."""

_CHECK_STATUSES = ("passing", "warning", "critical")


def read_consul(client: ConsulClient) -> list[MetricSample]:
    """Return the series of consul_exporter, which stays up when Consul does not answer."""
    try:
        return [("consul_up", {}, 1), *_consul_samples(client)]
    except Unavailable:
        return [("consul_up", {}, 0)]


def _consul_samples(client: ConsulClient) -> Iterator[MetricSample]:
    yield "consul_raft_peers", {}, len(client.peers())
    yield "consul_raft_leader", {}, bool(client.leader())
    # This is the length of the member list, which is too expensive to fetch from a large pool.
    yield "consul_serf_lan_members", {}, int(client.gossip_stats()["members"])

    for instance in client.instances(APP_SERVICE):
        node = instance["Node"]["Node"]
        checks = instance["Checks"]
        labels = {
            "node": node,
            "service_id": instance["Service"]["ID"],
            "service_name": APP_SERVICE,
        }
        is_healthy = all(check["Status"] == "passing" for check in checks)
        yield "consul_catalog_service_node_healthy", labels, is_healthy

        for check in checks:
            if check["ServiceID"]:
                name, owner = "consul_health_service_status", labels
            else:
                name, owner = "consul_health_node_status", {"node": node}
            for status in _CHECK_STATUSES:
                check_labels = {**owner, "check": check["CheckID"], "status": status}
                yield name, check_labels, check["Status"] == status


def read_vault(client: VaultClient) -> Iterator[MetricSample]:
    """Yield two gauges of Vault's telemetry. The lab's version has them only in `sys/health`."""
    health = client.health()
    if health.sealed is None:
        raise Unavailable(f"read the health of {client.name}", f"status {health.status}")
    yield "vault_core_unsealed", {}, not health.sealed
    yield "vault_core_active", {}, health.status == ACTIVE_STATUS


def read_kafka(broker: Broker) -> Iterator[MetricSample]:
    """Yield the series of kafka_exporter, whose scrape hangs while the broker does."""
    with closing(broker):
        metadata = broker.metadata(SCRAPE_TIMEOUT_S)
        yield "kafka_brokers", {}, len(metadata.brokers)

        for topic in metadata.topics:
            if topic.is_internal or not topic.partitions:
                continue
            yield "kafka_topic_partitions", {"topic": topic.name}, len(topic.partitions)

            # The lab's topics have one partition.
            partition = topic.partitions[0]
            labels = {"topic": topic.name, "partition": str(partition.partition_index)}
            replicas, in_sync = len(partition.replica_nodes), len(partition.isr_nodes)
            prefix = "kafka_topic_partition"
            yield f"{prefix}_leader", labels, partition.leader_id
            yield f"{prefix}_replicas", labels, replicas
            yield f"{prefix}_in_sync_replica", labels, in_sync
            yield f"{prefix}_under_replicated_partition", labels, in_sync < replicas
            yield (
                f"{prefix}_current_offset",
                labels,
                broker.end_offset(topic.name, SCRAPE_TIMEOUT_S),
            )
