"""Provides a Kafka client that checks whether the broker answers, reads the end offset of a topic, and adds topics and users.

It uses kafka-python's protocol classes on its own socket, because that package's clients retry in background threads.
Here each request has one deadline, nothing runs between requests, and a frozen broker costs one socket.
"""

import socket
import warnings
from collections.abc import Sequence
from typing import Any, Final

from lab.core.clock import Clock
from lab.core.endpoints import DEFAULT_ENDPOINTS, HOST
from lab.core.errors import Unavailable

with warnings.catch_warnings():
    warnings.simplefilter("ignore", DeprecationWarning)  # kafka-python uses a call that Python 3.11 deprecates.
    from kafka.admin import UserScramCredentialUpsertion
    from kafka.errors import KafkaError
    from kafka.protocol.admin import AlterUserScramCredentialsRequest
    from kafka.protocol.consumer import ListOffsetsRequest
    from kafka.protocol.metadata import MetadataRequest
    from kafka.protocol.parser import KafkaProtocol

_UntypedKafkaProtocol: Any = KafkaProtocol
_UntypedScramCredential: Any = UserScramCredentialUpsertion
_SCRAM_REQUEST: Final = AlterUserScramCredentialsRequest[0]
_METADATA_REQUEST: Final = MetadataRequest[9]
_OFFSETS_REQUEST: Final = ListOffsetsRequest[6]
"""Kafka 2.4 to 4.3 support these API versions."""

_UNANSWERED_REQUESTS_MAX: Final = 5
"""The connection is closed after this many unanswered requests. The number is low enough to notice a dead connection, and high enough to
keep the listen queue of a frozen broker (50 by default) from filling up.
"""


class Broker:
    """Holds one connection to one broker, which it opens on demand. It is not thread-safe."""

    def __init__(self, clock: Clock, host: str = HOST, port: int = DEFAULT_ENDPOINTS.kafka, client_id: str = "cascade-lab") -> None:
        self._clock = clock
        self._client_id = client_id
        self._address = (host, port)
        self._socket: socket.socket | None = None
        self._protocol = _UntypedKafkaProtocol(client_id=self._client_id)

    def check(self, timeout_s: float) -> None:
        """Send a metadata request and wait for the answer.

        Raises:
            Unavailable: no answer within `timeout_s`.
        """
        self._request(_METADATA_REQUEST(topics=[], allow_auto_topic_creation=False), timeout_s)

    def answers(self, timeout_s: float) -> bool:
        """Return whether the broker answers a metadata request within `timeout_s`."""
        try:
            self.check(timeout_s)
        except Unavailable:
            return False
        return True

    def end_offset(self, topic: str, timeout_s: float) -> int:
        """Return the offset that the next message of `topic` will get.

        Raises:
            Unavailable: no answer within `timeout_s`, or the broker has no such topic.
        """
        topic_type = _OFFSETS_REQUEST.ListOffsetsTopic
        part = topic_type.ListOffsetsPartition(partition_index=0, current_leader_epoch=-1, timestamp=-1)
        request = _OFFSETS_REQUEST(replica_id=-1, isolation_level=0, topics=[topic_type(name=topic, partitions=[part])])
        answer = self._request(request, timeout_s).topics[0].partitions[0]
        if answer.error_code:
            raise Unavailable(f"read the end offset of {topic}", f"Kafka error code {answer.error_code}")
        return int(answer.offset)

    def create_topics(self, topics: Sequence[str], timeout_s: float) -> None:
        """Make the broker create these topics with its defaults, unless they exist.

        Raises:
            Unavailable: no answer within `timeout_s`.
        """
        wanted = [_METADATA_REQUEST.MetadataRequestTopic(name=topic) for topic in topics]
        self._request(_METADATA_REQUEST(topics=wanted, allow_auto_topic_creation=True), timeout_s)

    def add_scram_user(self, mechanism: str, user: str, password: str, timeout_s: float) -> None:
        """Store a user's password for SCRAM-SHA-256 or SCRAM-SHA-512. Only its salted hash is sent.

        Raises:
            Unavailable: no answer within `timeout_s`, or the broker rejects the user.
        """
        new = _UntypedScramCredential(user, mechanism, password)
        request = _SCRAM_REQUEST(deletions=[], upsertions=[(user, int(new.mechanism), new.iterations, new.salt, new.salted_password)])
        if code := self._request(request, timeout_s).results[0].error_code:
            raise Unavailable(f"add a {mechanism} user to Kafka", f"Kafka error code {code}")

    def close(self) -> None:
        """Close the connection; the next request opens a new one."""
        if self._socket is not None:
            self._socket.close()
            self._socket = None

    def _request(self, request: Any, timeout_s: float) -> Any:
        tried = f"get an answer from the Kafka broker at {self._address[0]}:{self._address[1]}"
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
        """Return the open connection, or a new one. Late responses to earlier requests can still arrive on an open connection."""
        if self._socket is not None and len(self._protocol.in_flight_requests) >= _UNANSWERED_REQUESTS_MAX:
            self.close()
        if self._socket is None:
            self._protocol = _UntypedKafkaProtocol(client_id=self._client_id)
            self._socket = socket.create_connection(self._address, timeout_s)
            self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return self._socket

    def _read_response(self, correlation_id: int, connection: socket.socket, deadline_s: float) -> Any:
        while (left_s := deadline_s - self._clock.now_s()) > 0:
            connection.settimeout(left_s)
            received = connection.recv(65536)
            if not received:
                raise ConnectionResetError("the broker closed the connection")
            for number, response in self._protocol.receive_bytes(received):
                if number == correlation_id:
                    return response
        raise TimeoutError
