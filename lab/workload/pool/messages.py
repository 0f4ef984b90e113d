"""Writes and reads the messages of memberlist, which is Consul's gossip library.

A message is one byte for its type, followed by a msgpack map. A *compound* packet holds several
messages. The formats are those of net.go and util.go in hashicorp/memberlist.
"""

import socket
import struct
import uuid
import zlib
from collections.abc import Iterable, Iterator
from enum import IntEnum
from typing import Any

import msgpack

GOSSIP_PORT = 8301
PACKET_BYTES_MAX = 1400
"""This is memberlist's default `UDPBufferSize`."""
WORKLOADS = 2000
"""The members are named after this many workloads, as many as Target had."""

_PROTOCOL_VERSIONS = bytes([1, 5, 2, 2, 5, 4])
"""These are the lowest, highest and current protocol of memberlist, and then those of Serf."""
_SERF_TAGS_MARK = b"\xff"
_LENGTH = struct.Struct(">H")
_CHECKSUM = struct.Struct(">I")
_COMPOUND_HEADER_BYTES = 2


class Kind(IntEnum):
    """Lists the types of message that a member sends without encryption."""

    PING = 0
    INDIRECT_PING = 1
    ACK = 2
    SUSPECT = 3
    ALIVE = 4
    DEAD = 5
    PUSH_PULL = 6
    COMPOUND = 7
    USER = 8
    COMPRESSED = 9
    NACK = 11
    CHECKSUM = 12


_PROBE_KINDS = frozenset({Kind.PING, Kind.INDIRECT_PING, Kind.ACK, Kind.NACK})


class Unreadable(Exception):
    """A packet is damaged, encrypted, or not from memberlist."""


def member_name(number: int) -> str:
    """Return a name as long as that of a usual pod, since Consul's cost grows with its length."""
    return f"workload-{number % WORKLOADS:04}-dev-7c9f8d6b5d-{number:05x}"


def alive(number: int, address: str) -> bytes:
    """Return the message that announces a member at the stand-in's own address."""
    return bytes([Kind.ALIVE]) + _pack({"Node": member_name(number), **_member(number, address)})


def dead(number: int) -> bytes:
    """Return the message in which the next member reports that this one has failed."""
    fields = {"Node": member_name(number), "Incarnation": 1, "From": member_name(number + 1)}
    return bytes([Kind.DEAD]) + _pack(fields)


def join(number: int, address: str) -> bytes:
    """Return what a new member sends over TCP when it joins: a list with only itself."""
    header = {"Nodes": 1, "UserStateLen": 0, "Join": True}
    entry = {"Name": member_name(number), "State": 0, **_member(number, address)}
    return bytes([Kind.PUSH_PULL]) + _pack(header) + _pack(entry)


def _member(number: int, address: str) -> dict[str, Any]:
    """Return the fields that describe a member, with the tags of a Consul 1.2.2 agent."""
    tags = {
        "role": "node",
        "dc": "dc1",
        "segment": "",
        "id": str(uuid.UUID(int=number + 1)),
        "vsn": "2",
        "vsn_min": "2",
        "vsn_max": "3",
        "build": "1.2.2:",
    }
    return {
        "Addr": socket.inet_aton(address),
        "Port": GOSSIP_PORT,
        "Meta": _SERF_TAGS_MARK + _pack(tags),
        "Incarnation": 1,
        "Vsn": _PROTOCOL_VERSIONS,
    }


def _pack(fields: dict[str, Any]) -> bytes:
    # The msgpack library of Consul 1.2.2 knows only the old "raw" type for text and bytes.
    packed: bytes = msgpack.packb(fields, use_bin_type=False)
    return packed


def compound_packets(messages: Iterable[bytes]) -> Iterator[bytes]:
    """Yield as few packets as hold the messages, in their order."""
    batch: list[bytes] = []
    packet_bytes = _COMPOUND_HEADER_BYTES

    for message in messages:
        needed_bytes = _LENGTH.size + len(message)
        if packet_bytes + needed_bytes > PACKET_BYTES_MAX:
            yield _compound(batch)
            batch = []
            packet_bytes = _COMPOUND_HEADER_BYTES
        batch.append(message)
        packet_bytes += needed_bytes

    if batch:
        yield _compound(batch)


def _compound(messages: list[bytes]) -> bytes:
    lengths = b"".join(_LENGTH.pack(len(message)) for message in messages)
    return bytes([Kind.COMPOUND, len(messages)]) + lengths + b"".join(messages)


def carries_gossip(packet: bytes) -> bool:
    """Return whether a real member's packet can hold news, and is not just a probe or its answer.

    Only the outermost message is read, because the packet is passed on unchanged.

    Raises:
        Unreadable: the packet is no message of memberlist.
    """
    try:
        message = _without_checksum(packet)
        kind = Kind(message[0])
        if kind == Kind.COMPOUND:
            _check_compound(message)
        elif kind != Kind.USER:  # Serf's own messages have their own format.
            _check_map(message[1:])
    except (IndexError, ValueError, TypeError, struct.error, msgpack.UnpackException) as error:
        raise Unreadable from error
    return kind not in _PROBE_KINDS


def _without_checksum(packet: bytes) -> bytes:
    if packet[0] != Kind.CHECKSUM:
        return packet

    (checksum,) = _CHECKSUM.unpack_from(packet, 1)
    message = packet[1 + _CHECKSUM.size :]
    if zlib.crc32(message) != checksum:
        raise Unreadable
    return message


def _check_compound(message: bytes) -> None:
    lengths = struct.unpack_from(f">{message[1]}H", message, _COMPOUND_HEADER_BYTES)
    if _COMPOUND_HEADER_BYTES + _LENGTH.size * len(lengths) + sum(lengths) != len(message):
        raise Unreadable


def _check_map(body: bytes) -> None:
    if not isinstance(msgpack.unpackb(body, raw=True), dict):
        raise Unreadable
