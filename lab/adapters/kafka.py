"""Provides a Kafka client that checks the broker, reads end offsets, and adds topics and users.

The client uses kafka-python's protocol classes on its own socket, because that package's clients
retry in background threads. Here each request has one deadline, nothing runs between requests, and
a frozen broker costs one socket. `kafka_topic` and `kafka_quota` add further requests.
"""

import socket
import warnings
from collections.abc import Sequence
from typing import Any, Final

from lab.core.clock import Clock
from lab.core.endpoints import DEFAULT_ENDPOINTS, HOST
from lab.core.errors import Unavailable

with warnings.catch_warnings():
    # kafka-python uses a call that Python 3.11 deprecates.
    warnings.simplefilter("ignore", DeprecationWarning)
    from kafka.admin import UserScramCredentialUpsertion
    from kafka.errors import KafkaError
    from kafka.protocol.admin import AlterUserScramCredentialsRequest
    from kafka.protocol.consumer import ListOffsetsRequest
    from kafka.protocol.metadata import MetadataRequest
    from kafka.protocol.parser import KafkaProtocol

_UntypedKafkaProtocol: Any = KafkaProtocol
_UntypedScramCredential: Any = UserScramCredentialUpsertion

# An index selects a version of the request. Kafka 2.4 to 4.3 support these versions.
_SCRAM_REQUEST: Final = AlterUserScramCredentialsRequest[0]
_METADATA_REQUEST: Final = MetadataRequest[9]
_OFFSETS_REQUEST: Final = ListOffsetsRequest[6]

_LATEST_TIMESTAMP: Final = -1
"""Asked for the offset at this time, the broker returns the end of the partition."""
_UNANSWERED_REQUESTS_MAX: Final = 5
"""The connection is closed after this many unanswered requests.

The number is low enough to notice a dead connection, and high enough to keep the listen queue of a
frozen broker (50 by default) from filling up.
"""


class Broker:
    """Holds one connection to one broker, which it opens on demand. It is not thread-safe.

    A request raises `Unavailable` if the broker does not answer within its `timeout_s`.
    """

    def __init__(
        self,
        clock: Clock,
        host: str = HOST,
        port: int = DEFAULT_ENDPOINTS.kafka,
        client_id: str = "cascade-lab",
    ) -> None:
        self._clock = clock
        self._host = host
        self._port = port
        self._client_id = client_id
        self._socket: socket.socket | None = None
        self._protocol = _UntypedKafkaProtocol(client_id=client_id)

    def check(self, timeout_s: float) -> None:
        """Send a metadata request, and wait for the answer."""
        self._request(_METADATA_REQUEST(topics=[], allow_auto_topic_creation=False), timeout_s)

    def answers(self, timeout_s: float) -> bool:
        """Return whether the broker answers a metadata request within `timeout_s`."""
        try:
            self.check(timeout_s)
        except Unavailable:
            return False
        return True

    def metadata(self, timeout_s: float) -> Any:
        """Return the response to a metadata request, with the `brokers` and all `topics`."""
        request = _METADATA_REQUEST(topics=None, allow_auto_topic_creation=False)
        return self._request(request, timeout_s)

    def end_offset(self, topic: str, timeout_s: float) -> int:
        """Return the offset that the next message in the first partition of `topic` will get.

        Raises:
            Unavailable: the broker does not answer, or has no such topic.
        """
        topic_type = _OFFSETS_REQUEST.ListOffsetsTopic
        partition = topic_type.ListOffsetsPartition(
            partition_index=0, current_leader_epoch=-1, timestamp=_LATEST_TIMESTAMP
        )
        topics = [topic_type(name=topic, partitions=[partition])]
        request = _OFFSETS_REQUEST(replica_id=-1, isolation_level=0, topics=topics)

        answer = self._request(request, timeout_s).topics[0].partitions[0]
        raise_for_error(f"read the end offset of {topic}", answer.error_code)
        return int(answer.offset)

    def create_topics(self, topics: Sequence[str], timeout_s: float) -> None:
        """Make the broker create these topics with its defaults, unless they exist."""
        entries = [_METADATA_REQUEST.MetadataRequestTopic(name=topic) for topic in topics]
        self._request(_METADATA_REQUEST(topics=entries, allow_auto_topic_creation=True), timeout_s)

    def add_scram_user(self, mechanism: str, user: str, password: str, timeout_s: float) -> None:
        """Store a user's password for SCRAM-SHA-256 or SCRAM-SHA-512. Only its salted hash is sent.

        Raises:
            Unavailable: the broker does not answer, or rejects the user.
        """
        scram = _UntypedScramCredential(user, mechanism, password)
        entry = (user, int(scram.mechanism), scram.iterations, scram.salt, scram.salted_password)
        request = _SCRAM_REQUEST(deletions=[], upsertions=[entry])

        answer = self._request(request, timeout_s).results[0]
        raise_for_error(f"add a {mechanism} user to Kafka", answer.error_code)

    def close(self) -> None:
        """Close the connection. The next request opens a new one."""
        if self._socket is not None:
            self._socket.close()
            self._socket = None

    def _request(self, request: Any, timeout_s: float) -> Any:
        """Send a request, and return its response. A time-out leaves the connection open."""
        tried = f"get an answer from the Kafka broker at {self._host}:{self._port}"
        deadline_s = self._clock.now_s() + timeout_s
        try:
            connection = self._ensure_connection(timeout_s)
            correlation_id = self._protocol.send_request(request)
            connection.settimeout(max(0.001, deadline_s - self._clock.now_s()))
            connection.sendall(self._protocol.send_bytes())
            return self._read_response(correlation_id, connection, deadline_s)
        except TimeoutError as error:
            raise Unavailable(tried, f"timed out after {timeout_s:g} s") from error
        except (OSError, KafkaError) as error:
            self.close()
            raise Unavailable(tried, f"{type(error).__name__}: {error}") from error

    def _ensure_connection(self, timeout_s: float) -> socket.socket:
        if len(self._protocol.in_flight_requests) >= _UNANSWERED_REQUESTS_MAX:
            self.close()

        if self._socket is None:
            self._protocol = _UntypedKafkaProtocol(client_id=self._client_id)
            self._socket = socket.create_connection((self._host, self._port), timeout_s)
            self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return self._socket

    def _read_response(
        self, correlation_id: int, connection: socket.socket, deadline_s: float
    ) -> Any:
        """Read the response with this id, and drop late responses to earlier requests."""
        while (remaining_s := deadline_s - self._clock.now_s()) > 0:
            connection.settimeout(remaining_s)
            received = connection.recv(65536)
            if not received:
                raise ConnectionResetError("the broker closed the connection")

            for response_id, response in self._protocol.receive_bytes(received):
                if response_id == correlation_id:
                    return response
        raise TimeoutError


def raise_for_error(tried: str, code: int, message: str | None = None) -> None:
    """Raise `Unavailable` unless the error code of a response is 0."""
    if code and message:
        raise Unavailable(tried, f"Kafka error code {code}: {message}")
    if code:
        raise Unavailable(tried, f"Kafka error code {code}")
