"""Sets Kafka's default produce quota, and finds out which clients it slows down.

A *quota* limits the bytes per second that each client id may produce. The broker enforces it by
*throttling*, which means that it delays a client that is over its quota. To learn the clients' ids
and rates, the lab turns on the broker's request log for a while, and parses it.
"""

import json
import re
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Final

from kafka.protocol.admin import (
    AlterClientQuotasRequest,
    DescribeClientQuotasRequest,
    IncrementalAlterConfigsRequest,
)
from kafka.protocol.producer import ProduceRequest

from lab.adapters.kafka import Broker, raise_for_error

REQUEST_TIMEOUT_S: Final = 10.0
"""An idle broker answers in milliseconds, but the first request of a kind makes it load classes."""

_ALTER_REQUEST: Final = AlterClientQuotasRequest[0]
_DESCRIBE_REQUEST: Final = DescribeClientQuotasRequest[0]
_CONFIG_REQUEST: Final = IncrementalAlterConfigsRequest[0]
_PRODUCE_REQUEST: Final = ProduceRequest[8]

# Kafka's protocol defines these values.
_ENTITY_TYPE: Final = "client-id"
_QUOTA_KEY: Final = "producer_byte_rate"
_MATCH_DEFAULT_ENTITY: Final = 1
_BROKER_LOGGER_RESOURCE: Final = 8
_SET_OPERATION: Final = 0

_BROKER_ID: Final = "1"
"""This is `node.id` in manifests/core/kafka-config.yaml."""
_REQUEST_LOGGER: Final = "kafka.request.logger"
_PRODUCE_LINE_PATTERN: Final = re.compile(
    r'^(\d{4}-\S+) DEBUG .*?Completed request: ?(\{.*"PRODUCE".*)$', re.MULTILINE
)
"""This matches the time and the JSON of a produce request in the request log."""

# A produce request has this many bytes besides its names and records, up to version 8. Later
# versions differ by a few bytes.
_REQUEST_OVERHEAD_BYTES: Final = 22
_TOPIC_OVERHEAD_BYTES: Final = 6
_PARTITION_OVERHEAD_BYTES: Final = 8


class QuotaClient(Broker):
    """Adds quotas to a broker's connection. No answer, or an error, raises `Unavailable`."""

    def default_quota(self) -> float | None:
        """Return the bytes per second that each client id may produce, or None without a quota."""
        component = _DESCRIBE_REQUEST.ComponentData(
            entity_type=_ENTITY_TYPE, match_type=_MATCH_DEFAULT_ENTITY, match=None
        )
        request = _DESCRIBE_REQUEST(components=[component], strict=True)

        answer = self._request(request, REQUEST_TIMEOUT_S)
        raise_for_error("read Kafka's quota", answer.error_code, answer.error_message)
        for entry in answer.entries or ():
            for quota in entry.values:
                if quota.key == _QUOTA_KEY:
                    return float(quota.value)
        return None

    def set_default_quota(self, bytes_per_s: int | None) -> None:
        """Set the default quota, or remove it for None. It applies shortly after the answer."""
        entry_type = _ALTER_REQUEST.EntryData
        change = entry_type.OpData(
            key=_QUOTA_KEY, value=float(bytes_per_s or 0), remove=bytes_per_s is None
        )
        every_client = entry_type.EntityData(entity_type=_ENTITY_TYPE, entity_name=None)
        entry = entry_type(entity=[every_client], ops=[change])
        request = _ALTER_REQUEST(entries=[entry], validate_only=False)

        answer = self._request(request, REQUEST_TIMEOUT_S).entries[0]
        raise_for_error("change Kafka's quota", answer.error_code, answer.error_message)

    def set_request_log(self, *, enabled: bool) -> None:
        """Make the broker log every request, or stop that. A restart of the broker stops it too."""
        resource_type = _CONFIG_REQUEST.AlterConfigsResource
        level = "DEBUG" if enabled else "WARN"
        change = resource_type.AlterableConfig(
            name=_REQUEST_LOGGER, config_operation=_SET_OPERATION, value=level
        )
        resource = resource_type(
            resource_type=_BROKER_LOGGER_RESOURCE, resource_name=_BROKER_ID, configs=[change]
        )
        request = _CONFIG_REQUEST(resources=[resource], validate_only=False)

        answer = self._request(request, REQUEST_TIMEOUT_S).responses[0]
        tried = "change the level of Kafka's request log"
        raise_for_error(tried, answer.error_code, answer.error_message)

    def throttle_s(self) -> float:
        """Return the delay that the broker now imposes on producers with this client's id.

        The broker states the delay in its answer to a produce request without records. It then
        ignores the connection for that long.
        """
        request = _PRODUCE_REQUEST(transactional_id=None, acks=1, timeout_ms=0, topic_data=[])
        answer = self._request(request, REQUEST_TIMEOUT_S)
        return float(answer.throttle_time_ms) / 1000


@dataclass(frozen=True, slots=True)
class LoggedProduce:
    """Describes one produce request in the broker's log.

    Args:
        at_s: the Unix time on the broker's clock.
        client_id: the id that the producer has sent, which may be empty.
        topics: the names of the topics, or their ids.
        size_bytes: the size that counts for a quota, which is the size after compression.
    """

    at_s: float
    client_id: str
    topics: frozenset[str]
    size_bytes: int


def parse_request_log(text: str) -> Iterator[LoggedProduce]:
    """Yield the produce requests in the broker's log. Other lines and damaged ones are skipped."""
    for timestamp, request_json in _PRODUCE_LINE_PATTERN.findall(text):
        try:
            yield _parse_produce(timestamp, request_json)
        except (ValueError, KeyError, TypeError):
            continue


def _parse_produce(timestamp: str, request_json: str) -> LoggedProduce:
    fields = json.loads(request_json)
    client_id = fields["requestHeader"]["clientId"] or ""

    topics = set()
    size_bytes = _REQUEST_OVERHEAD_BYTES + len(client_id)
    for topic in fields["request"]["topicData"]:
        name = topic.get("name") or topic["topicId"]  # From version 13 on, there is only the id.
        topics.add(name)
        size_bytes += _TOPIC_OVERHEAD_BYTES + len(name)
        for partition in topic["partitionData"]:
            size_bytes += _PARTITION_OVERHEAD_BYTES + partition["recordsSizeInBytes"]

    at_s = datetime.fromisoformat(timestamp).replace(tzinfo=UTC).timestamp()
    return LoggedProduce(at_s, client_id, frozenset(topics), size_bytes)
