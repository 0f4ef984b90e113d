"""Tests the stand-in for the rest of the gossip pool: its members, its packets, and the program."""

import io
import json
import os
import socket
import struct
import subprocess
import sys
import time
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
from lab.workload.pool.messages import GOSSIP_PORT, Kind, State

PING = bytes([Kind.PING]) + msgpack.packb({"SeqNo": 1})
PUSH_PULL = messages.list_header(
    0x1111_1111, is_join=False
)  # LZW has a special case for such runs.
JOIN = messages.list_header(1, is_join=True)


def pool(members, members_per_s, life_s, suspect_s=1, lasting_members=2000):
    return Members(members, members_per_s, life_s, suspect_s, lasting_members)


def news_of(members, waiting_shares):
    """Advance by one second for each share."""
    return [members.advance(1.0, share) for share in waiting_shares]


def request_of(message, *, starts_with_clear=True, padding_bytes=0):
    """Return a short message as a request over TCP, compressed with LZW codes of 9 bits."""
    table = {bytes([byte]): byte for byte in range(256)}
    codes, phrase = [256] if starts_with_clear else [], b""
    for byte in (bytes([each]) for each in message):
        if phrase + byte not in table:
            codes.append(table[phrase])
            table[phrase + byte] = len(table) + 2
            phrase = b""
        phrase += byte
    codes += [table[phrase], 257]

    bits = sum(code << 9 * position for position, code in enumerate(codes))
    compressed = bits.to_bytes(9 * len(codes) // 8 + 1 + padding_bytes, "little")
    fields = {"Algo": 0, "Buf": compressed}
    return bytes([Kind.COMPRESSED]) + msgpack.packb(fields, use_bin_type=False)


def states_in(tcp):
    """Read a list that is no join, and return each member's state by its name."""
    with tcp.makefile("rb", buffering=0) as stream:
        assert stream.read(1) == bytes([Kind.PUSH_PULL])
        unpacker = msgpack.Unpacker(stream, raw=True)
        header = unpacker.unpack()
        entries = [unpacker.unpack() for _ in range(header[b"Nodes"])]
    assert not header[b"Join"]
    return {entry[b"Name"].decode(): entry[b"State"] for entry in entries}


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
    news = news_of(pool(250, members_per_s=100, life_s=60), [0, 0.5, 1, 0, 1, 1])
    assert [len(each.arrivals) for each in news] == [0, 50, 100, 0, 100, 0]


def test_a_low_rate_adds_up():
    members = pool(100, members_per_s=1, life_s=60)
    news_of(members, [0.25] * 8)
    assert members.came == 2


def test_each_member_is_suspected_and_then_dies_after_its_life():
    news = news_of(pool(100, members_per_s=2, life_s=3, suspect_s=2), [1, 1, 0, 0, 0, 0])
    assert [list(each.suspects) for each in news] == [[], [0, 1], [2, 3], [], [], []]
    assert [list(each.deaths) for each in news] == [[], [], [], [0, 1], [2, 3], []]


def test_suspicions_can_be_switched_off():
    news = news_of(pool(2, members_per_s=2, life_s=1, suspect_s=0), [1, 0])
    assert [(len(each.suspects), len(each.deaths)) for each in news] == [(0, 0), (0, 2)]


@pytest.mark.parametrize("suspect_s", [0.5, 2, 4, 13])
def test_no_news_is_stale_or_repeated(suspect_s):
    shares = [*np.random.default_rng(1).choice([0, 0, 0.1, 1], 200), *[0] * 60]
    announced, suspected, dead = [], [], []
    for news in news_of(pool(3000, members_per_s=50, life_s=4, suspect_s=suspect_s), shares):
        announced += news.arrivals
        suspected += news.suspects
        dead += news.deaths
        assert len(announced) >= len(suspected) >= len(dead)
    assert len(dead) > 1000
    assert announced == suspected == dead == list(range(len(dead)))


def test_a_lasting_member_lists_the_dead_until_its_round_of_probes_ends():
    members = pool(1000, members_per_s=1, life_s=10, suspect_s=4, lasting_members=100)
    news_of(members, [1] * 100)

    assert members.list_of_lasting_member(0.9) == (range(94, 100), range(90, 94), range(90))
    assert members.list_of_lasting_member(0.2).dead == range(40, 90)
    assert members.list_of_lasting_member(0.0).dead == range(60, 90)


@pytest.mark.parametrize(("listed", "scale"), [(32, 1), (33, 2), (64, 2), (65, 3), (6000, 9)])
def test_push_pull_gets_rarer_in_a_large_pool_as_in_memberlist(listed, scale):
    members = pool(listed - 10, members_per_s=listed, life_s=1, lasting_members=10)
    news_of(members, [1, 0, 0])
    assert members.push_pull_scale() == scale


@pytest.mark.parametrize("starts_with_clear", [True, False])
@pytest.mark.parametrize("message", [PING, JOIN, PUSH_PULL])
def test_a_push_pull_is_told_from_a_probe_and_a_join(message, starts_with_clear):
    request = request_of(message, starts_with_clear=starts_with_clear)
    assert messages.reads_push_pull(io.BytesIO(request)) is (message == PUSH_PULL)


def test_a_damaged_request_raises_no_other_error():
    chance = np.random.default_rng(1)
    whole = request_of(PUSH_PULL)
    unreadable = 0
    for _ in range(2000):
        request = whole[: chance.integers(len(whole))] + chance.bytes(chance.integers(9))
        try:
            messages.reads_push_pull(io.BytesIO(request))
        except messages.Unreadable:
            unreadable += 1
    assert unreadable > 1800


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

        fields = {"address": self.address, "seed": 1, **RestOfPool(**settings).model_dump()}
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


def test_the_program_announces_suspects_and_declares_dead_to_each_real_member(start):
    program = start(members=1, life_s=1, suspect_s=0.5)
    program.steer(1)

    for member in program.sockets.values():
        kinds = []
        while len(kinds) < 3:
            kinds += [kind for kind, _ in unpacked(member.recv(4096))]
        assert kinds == [Kind.ALIVE, Kind.SUSPECT, Kind.DEAD]


@pytest.mark.slow
def test_the_program_joins_at_a_server(start):
    program = start(members=1, join_share=1, push_pull_interval_s=0)
    with socket.create_server((program.server, GOSSIP_PORT)) as listener:
        listener.settimeout(30)
        program.steer(1)
        with listener.accept()[0] as joiner:
            assert joiner.recv(4096) == messages.join(0, program.address)
    assert program.steer(0)["joins"] == 1


@pytest.mark.slow
def test_the_program_starts_and_answers_push_pull_with_the_deaths_but_answers_no_probe(start):
    settings = {"life_s": 1, "join_share": 0, "pass_on_share": 1, "push_pull_interval_s": 0.05}
    program = start(members=1500, members_per_s=1000, **settings)
    all_dead = {messages.member_name(number): State.DEAD for number in range(1500)}
    deadline_s = time.monotonic() + 60

    with socket.create_server((program.agent, GOSSIP_PORT)) as listener:
        listener.settimeout(30)
        program.steer(1)
        states = {}
        while states != all_dead:
            assert time.monotonic() < deadline_s
            with listener.accept()[0] as tcp:
                states = states_in(tcp)

    with socket.create_connection((program.address, GOSSIP_PORT), 30) as tcp:
        tcp.sendall(request_of(PING))
        assert tcp.recv(1) == b""
    with socket.create_connection((program.address, GOSSIP_PORT), 30) as tcp:
        tcp.sendall(request_of(PUSH_PULL, padding_bytes=1_000_000))
        assert states_in(tcp) == all_dead

    counts = program.steer(0)
    assert (counts["suspects"], counts["push_pulls_answered"]) == (1500, 1)
    assert counts["push_pulls_started"] > 0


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
