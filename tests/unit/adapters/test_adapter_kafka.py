"""Tests the Kafka client against a mock broker that answers, freezes, resumes and disconnects."""

import socket
import struct
import threading
from contextlib import contextmanager, suppress

import pytest
from kafka.protocol.consumer import ListOffsetsResponse
from kafka.protocol.metadata import MetadataResponse

from lab.adapters.clock import SystemClock
from lab.adapters.kafka import Broker
from lab.core.errors import Unavailable

LIST_OFFSETS = 2


class FakeBroker:
    """Answers Kafka requests in sequence unless it is frozen. A frozen broker still accepts connections."""

    def __init__(self, end=0, error=0):
        self.end, self.error = end, error
        self.thawed, self.connections = threading.Event(), 0
        self.thawed.set()
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        self.open = []
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            try:
                accepted, _ = self.listener.accept()
            except OSError:
                return
            self.connections += 1
            self.open.append(accepted)
            threading.Thread(target=self.serve, args=(accepted,), daemon=True).start()

    def serve(self, accepted):
        with suppress(OSError), accepted, accepted.makefile("rb") as requests:
            while len(size := requests.read(4)) == 4:
                frame = requests.read(struct.unpack(">i", size)[0])
                self.thawed.wait(60)
                accepted.sendall(self.answer(*struct.unpack_from(">hhi", frame)))

    def answer(self, key, version, number):
        if key == LIST_OFFSETS:
            named = ListOffsetsResponse[version].ListOffsetsTopicResponse
            part = named.ListOffsetsPartitionResponse(
                version=version,
                partition_index=0,
                error_code=self.error,
                timestamp=-1,
                offset=self.end,
                leader_epoch=0,
            )
            topic = named(version=version, name="logs", partitions=[part])
            response = ListOffsetsResponse[version](throttle_time_ms=0, topics=[topic])
        else:
            response = MetadataResponse[version](
                throttle_time_ms=0, brokers=[], cluster_id="x", controller_id=1, topics=[]
            )
        response.with_header(correlation_id=number)
        return response.encode(framed=True, header=True)

    def hang_up(self):
        for accepted in self.open:
            accepted.shutdown(socket.SHUT_RDWR)


@contextmanager
def broker(**answers):
    fake = FakeBroker(**answers)
    client = Broker(SystemClock(), port=fake.port)
    try:
        yield fake, client
    finally:
        client.close()
        fake.thawed.set()
        fake.listener.shutdown(socket.SHUT_RDWR)
        fake.listener.close()


def test_late_responses_are_not_mistaken_for_the_current_one():
    with broker(end=1) as (fake, client):
        assert client.answers(30)
        fake.thawed.clear()
        with pytest.raises(Unavailable, match=r"timed out after 0\.02 s"):
            client.check(0.02)
        fake.thawed.set()
        fake.end = 77
        assert client.end_offset("logs", 30) == 77
        assert fake.connections == 1


def test_the_client_reconnects_after_five_unanswered_requests():
    with broker() as (fake, client):
        assert client.answers(30)
        fake.thawed.clear()
        for _ in range(11):
            client.answers(0.01)
        fake.thawed.set()
        assert client.answers(30)
        assert fake.connections == 3


def test_the_client_reconnects_after_the_broker_disconnects():
    with broker() as (fake, client):
        assert client.answers(30)
        fake.hang_up()
        assert not client.answers(0.5)
        assert client.answers(30)


def test_a_refused_connection_raises_unavailable(closed_port):
    with pytest.raises(Unavailable, match=f"127.0.0.1:{closed_port}"):
        Broker(SystemClock(), port=closed_port).check(0.2)


def test_a_missing_topic_is_reported_with_its_error_code():
    with broker(error=3) as (_, client), pytest.raises(Unavailable, match="error code 3"):
        client.end_offset("logs", 30)
