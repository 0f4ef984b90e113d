"""Tests the stand-in for the rest of the gossip pool: its members, its packets, and the program."""

import json
import os
import socket
import struct
import subprocess
import sys
import zlib
from contextlib import ExitStack

import msgpack
import numpy as np
import pytest

from lab.adapters.agent_container import PYTHON_COMMAND
from lab.adapters.pool_stand_in import packed_stand_in_code
from lab.experiments.rest_of_pool import RestOfPool
from lab.workload.pool import messages
from lab.workload.pool.members import Members
from lab.workload.pool.messages import GOSSIP_PORT, Kind

PING = bytes([Kind.PING]) + msgpack.packb({"SeqNo": 1})


def news_of(members, waiting_shares, **options):
    """Advance by one second for each share."""
    return [
        members.advance(1.0, share, **{"repeat_deaths": False} | options)
        for share in waiting_shares
    ]


def unpacked(packet):
    """Return the type and the fields of each message in a compound packet."""
    assert packet[0] == Kind.COMPOUND
    lengths = struct.unpack_from(f">{packet[1]}H", packet, 2)
    offset, found = 2 + 2 * len(lengths), []
    for length in lengths:
        found.append(
            (packet[offset], msgpack.unpackb(packet[offset + 1 : offset + length], raw=True))
        )
        offset += length
    assert offset == len(packet)
    return found


def test_members_come_in_proportion_to_the_waiting_pods_and_up_to_their_number():
    news = news_of(Members(250, members_per_s=100, life_s=60), [0, 0.5, 1, 0, 1, 1])
    assert [len(each.arrivals) for each in news] == [0, 50, 100, 0, 100, 0]


def test_a_low_rate_adds_up():
    members = Members(100, members_per_s=1, life_s=60)
    news_of(members, [0.25] * 8)
    assert members.came == 2


def test_each_member_dies_once_after_its_life():
    news = news_of(Members(100, members_per_s=2, life_s=3), [1, 1, 0, 0, 0, 0])
    assert [each.deaths for each in news] == [[], [], [], [0, 1], [2, 3], []]


@pytest.mark.parametrize("seed", range(5))
def test_no_news_is_stale(seed):
    shares = np.random.default_rng(seed).choice([0, 0, 0.1, 1], 200)
    announced, dead = set(), set()
    for news in news_of(Members(3000, members_per_s=50, life_s=4), shares, repeat_deaths=True):
        assert announced.isdisjoint(news.arrivals)
        assert announced.issuperset(news.deaths)
        announced.update(news.arrivals)
        dead.update(news.deaths)
    assert len(dead) > 1000


def test_packets_hold_every_message_in_order_and_only_the_own_address():
    news = [messages.alive(number, "10.1.2.3") for number in range(100)]
    packets = list(messages.compound_packets(news))
    members = [fields for packet in packets for _, fields in unpacked(packet)]

    assert max(map(len, packets)) <= messages.PACKET_BYTES_MAX
    assert [member[b"Node"].decode() for member in members] == list(
        map(messages.member_name, range(100))
    )
    assert {socket.inet_ntoa(member[b"Addr"]) for member in members} == {"10.1.2.3"}


def test_gossip_is_told_from_probes_with_and_without_a_checksum():
    (gossip,) = messages.compound_packets([messages.dead(1)])
    for packet, is_gossip in ((gossip, True), (messages.dead(1), True), (PING, False)):
        checked = bytes([Kind.CHECKSUM]) + struct.pack(">I", zlib.crc32(packet)) + packet
        assert messages.carries_gossip(packet) is is_gossip
        assert messages.carries_gossip(checked) is is_gossip
        with pytest.raises(messages.Unreadable):
            messages.carries_gossip(checked[:-1])


def test_a_damaged_packet_raises_no_other_error():
    chance = np.random.default_rng(1)
    (whole,) = messages.compound_packets([messages.alive(1, "10.1.2.3"), messages.dead(2)])
    unreadable = 0
    for _ in range(5000):
        start = (whole, PING, messages.dead(1), b"")[chance.integers(4)]
        packet = start[: chance.integers(len(start) + 1)] + chance.bytes(chance.integers(9))
        try:
            messages.carries_gossip(packet)
        except messages.Unreadable:
            unreadable += 1
    assert unreadable > 4000


class Program:
    """Runs the packed program as the agent's container does, with two members on loopback."""

    def __init__(self, stack, folder, **settings):
        network = f"127.{os.getpid() // 256 % 256}.{os.getpid() % 256}"
        self.address, self.server, self.agent = (f"{network}.{host}" for host in (2, 3, 4))
        self.sockets = {}
        for address in (self.server, self.agent):
            self.sockets[address] = stack.enter_context(socket.socket(type=socket.SOCK_DGRAM))
            self.sockets[address].bind((address, GOSSIP_PORT))
            self.sockets[address].settimeout(30)

        fields = {"address": self.address, **RestOfPool(**settings).model_dump()}
        self.process = stack.enter_context(
            subprocess.Popen(
                [sys.executable, *PYTHON_COMMAND[1:], json.dumps(fields)],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                env={"TMPDIR": str(folder)},
            )
        )
        self.process.stdin.write(packed_stand_in_code())

    def steer(self, waiting_share):
        steering = {
            "waiting_share": waiting_share,
            "servers": [self.server],
            "agents": [self.agent],
        }
        self.process.stdin.write(json.dumps({"id": 1, "steering": steering}).encode() + b"\n")
        self.process.stdin.flush()
        return json.loads(self.process.stdout.readline())["answer"]


@pytest.fixture
def start(tmp_path):
    if sys.platform != "linux":
        pytest.skip("only Linux has more than one address on loopback")
    with ExitStack() as stack:
        yield lambda **settings: Program(stack, tmp_path, **settings)


@pytest.mark.slow
def test_the_program_announces_a_member_joins_with_it_and_reports_its_death(start):
    program = start(members=1, life_s=1, join_share=1)
    with socket.create_server((program.server, GOSSIP_PORT)) as listener:
        listener.settimeout(30)
        program.steer(1)
        with listener.accept()[0] as joiner:
            assert joiner.recv(4096) == messages.join(0, program.address)

    for member in program.sockets.values():
        news = [*unpacked(member.recv(4096)), *unpacked(member.recv(4096))]
        assert [kind for kind, _ in news] == [Kind.ALIVE, Kind.DEAD]


@pytest.mark.slow
def test_the_program_passes_gossip_on_counts_what_it_cannot_read_and_ends_with_its_input(start):
    program = start(members=10, pass_on_share=0.5)
    program.steer(0)
    gossip = [messages.dead(number) for number in range(4)]
    for packet in (b"", b"\xfenoise", PING, *gossip):
        program.sockets[program.agent].sendto(packet, (program.address, GOSSIP_PORT))

    assert [program.sockets[program.server].recv(4096) for _ in range(2)] == gossip[1::2]
    counts = program.steer(0)
    assert (counts["came"], counts["unreadable"]) == (0, 2)

    program.process.stdin.close()
    assert program.process.wait(30) == 0
