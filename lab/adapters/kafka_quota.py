"""Sets and reads Kafka's default produce quota, and finds out which clients produce and whether the broker throttles them."""

import json
import re
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Final

from kafka.protocol.admin import AlterClientQuotasRequest, DescribeClientQuotasRequest, IncrementalAlterConfigsRequest
from kafka.protocol.producer import ProduceRequest

from lab.adapters.kafka import Broker
from lab.core.errors import Unavailable

_ALTER_REQUEST: Final = AlterClientQuotasRequest[0]
_DESCRIBE_REQUEST: Final = DescribeClientQuotasRequest[0]
_CONFIG_REQUEST: Final = IncrementalAlterConfigsRequest[0]
_PRODUCE_REQUEST: Final = ProduceRequest[8]

_ENTITY_TYPE, _QUOTA_KEY = "client-id", "producer_byte_rate"
_MATCH_DEFAULT_ENTITY: Final = 1
_BROKER_LOGGER_RESOURCE, _SET_OPERATION = 8, 0
_NODE_ID: Final = "1"
"""This is `node.id` in manifests/core/kafka-config.yaml."""
_REQUEST_LOGGER: Final = "kafka.request.logger"
_REQUEST_LINE: Final = re.compile(r'^(\d{4}-\S+) DEBUG .*?Completed request: ?(\{.*"PRODUCE".*)$', re.MULTILINE)
_REQUEST_OVERHEAD_BYTES, _TOPIC_OVERHEAD_BYTES, _PARTITION_OVERHEAD_BYTES = 22, 6, 8
"""A produce request has this many bytes besides its names and records, up to version 8. Later versions differ by a few bytes."""

REQUEST_TIMEOUT_S: Final = 10.0
"""An idle broker answers within milliseconds, but the first request of a kind makes it load classes."""


class QuotaClient(Broker):
    """Extends a broker connection with quotas. All methods raise `Unavailable` for no answer or an error."""

    def default_quota(self) -> float | None:
        """Return the bytes per second that each client id may produce, or None if there is no default quota."""
        component = _DESCRIBE_REQUEST.ComponentData(entity_type=_ENTITY_TYPE, match_type=_MATCH_DEFAULT_ENTITY, match=None)
        answer = self._request(_DESCRIBE_REQUEST(components=[component], strict=True), REQUEST_TIMEOUT_S)
        _raise_for_error("read Kafka's quota", answer.error_code, answer.error_message)
        return next((float(value.value) for entry in answer.entries or () for value in entry.values if value.key == _QUOTA_KEY), None)

    def set_default_quota(self, bytes_per_s: int | None) -> None:
        """Set the default quota, or remove it for None. The broker applies the change shortly after it has answered."""
        entry = _ALTER_REQUEST.EntryData
        change = entry.OpData(key=_QUOTA_KEY, value=float(bytes_per_s or 0), remove=bytes_per_s is None)
        entries = [entry(entity=[entry.EntityData(entity_type=_ENTITY_TYPE, entity_name=None)], ops=[change])]
        answer = self._request(_ALTER_REQUEST(entries=entries, validate_only=False), REQUEST_TIMEOUT_S).entries[0]
        _raise_for_error("change Kafka's quota", answer.error_code, answer.error_message)

    def set_request_log(self, *, enabled: bool) -> None:
        """Make the broker log every request, or stop that. A restart of the broker also stops it."""
        resource = _CONFIG_REQUEST.AlterConfigsResource
        level = resource.AlterableConfig(name=_REQUEST_LOGGER, config_operation=_SET_OPERATION, value="DEBUG" if enabled else "WARN")
        resources = [resource(resource_type=_BROKER_LOGGER_RESOURCE, resource_name=_NODE_ID, configs=[level])]
        answer = self._request(_CONFIG_REQUEST(resources=resources, validate_only=False), REQUEST_TIMEOUT_S).responses[0]
        _raise_for_error("change the level of Kafka's request log", answer.error_code, answer.error_message)

    def throttle_s(self) -> float:
        """Return the delay that the broker now imposes on producers with this connection's client id.

        The broker states it in its answer to a produce request without records. It then ignores the connection for that long.
        """
        request = _PRODUCE_REQUEST(transactional_id=None, acks=1, timeout_ms=0, topic_data=[])
        return float(self._request(request, REQUEST_TIMEOUT_S).throttle_time_ms) / 1000


def _raise_for_error(tried: str, code: int, message: str | None) -> None:
    if code:
        raise Unavailable(tried, f"Kafka error code {code}{f': {message}' if message else ''}")


@dataclass(frozen=True, slots=True)
class LoggedProduce:
    """Describes one produce request. `at_s` is on the broker's clock, and `size_bytes` is what counts for a quota, after compression."""

    at_s: float
    client_id: str
    topics: frozenset[str]
    size_bytes: int


def parse_request_log(text: str) -> Iterator[LoggedProduce]:
    """Yield the produce requests in the broker's log. Other lines and damaged ones are skipped."""
    for time, logged in _REQUEST_LINE.findall(text):
        try:
            yield _parse_produce(time, logged)
        except (ValueError, KeyError, TypeError):
            continue


def _parse_produce(time: str, logged: str) -> LoggedProduce:
    fields = json.loads(logged)
    client_id, size_bytes, topics = fields["requestHeader"]["clientId"] or "", _REQUEST_OVERHEAD_BYTES, set()
    for topic in fields["request"]["topicData"]:
        name = topic.get("name") or topic["topicId"]  # From version 13 on, a request has only the id.
        topics.add(name)
        size_bytes += _TOPIC_OVERHEAD_BYTES + len(name)
        size_bytes += sum(_PARTITION_OVERHEAD_BYTES + partition["recordsSizeInBytes"] for partition in topic["partitionData"])
    at_s = datetime.fromisoformat(time).replace(tzinfo=UTC).timestamp()
    return LoggedProduce(at_s, client_id, frozenset(topics), size_bytes + len(client_id))
