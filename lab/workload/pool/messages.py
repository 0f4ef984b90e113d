"""Writes and reads the messages of memberlist, which is Consul's gossip library.

A message is one byte for its type, followed by a msgpack map. A *compound* packet holds several
messages. The formats are those of net.go and util.go in hashicorp/memberlist.
"""

import io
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
_REQUEST_BYTES_MAX = 10 * 1024 * 1024
"""This is the limit that memberlist has for an encrypted list."""
_LZW_CODE_BITS = 9
_LZW_CLEAR = 256
_LZW_FIRST_PHRASE = 258
_HEADER_CODES = 64
"""This many LZW codes hold the header of a request. Codes get wider only after 254."""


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


class State(IntEnum):
    """Lists the states that a member has in a list."""

    ALIVE = 0
    SUSPECT = 1
    DEAD = 2


_PROBE_KINDS = frozenset({Kind.PING, Kind.INDIRECT_PING, Kind.ACK, Kind.NACK})


class Unreadable(Exception):
    """A packet is damaged, encrypted, or not from memberlist."""


def member_name(number: int) -> str:
    """Return a name as long as that of a usual pod, since Consul's cost grows with its length."""
    return f"workload-{number % WORKLOADS:04}-dev-7c9f8d6b5d-{number:05x}"


def alive(number: int, address: str) -> bytes:
    """Return the message that announces a member at the stand-in's own address."""
    return bytes([Kind.ALIVE]) + _pack({"Node": member_name(number), **_member(number, address)})


def suspect(number: int) -> bytes:
    """Return the message in which the next member reports that this one does not answer."""
    return bytes([Kind.SUSPECT]) + _accusation(number)


def dead(number: int) -> bytes:
    """Return the message in which the next member reports that this one has failed."""
    return bytes([Kind.DEAD]) + _accusation(number)


def _accusation(number: int) -> bytes:
    return _pack({"Node": member_name(number), "Incarnation": 1, "From": member_name(number + 1)})


def join(number: int, address: str) -> bytes:
    """Return what a new member sends over TCP when it joins: a list with only itself."""
    return list_header(1, is_join=True) + with_state([list_entry(number, address)], State.ALIVE)


def list_header(length: int, *, is_join: bool) -> bytes:
    """Return the start of a list that is sent over TCP, which `length` entries must follow."""
    return bytes([Kind.PUSH_PULL]) + _pack({"Nodes": length, "UserStateLen": 0, "Join": is_join})


def list_entry(number: int, address: str) -> bytes:
    """Return a member's entry in a list without its last byte, which `with_state` adds."""
    return _pack({"Name": member_name(number), **_member(number, address), "State": 0})[:-1]


def with_state(entries: Iterable[bytes], state: State) -> bytes:
    """Return the complete entries. In msgpack, a small number is just its own byte."""
    state_byte = bytes([state])
    return b"".join(entry + state_byte for entry in entries)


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


def reads_push_pull(stream: io.RawIOBase) -> bool:
    """Read a real member's request over TCP, and return whether it is a regular push/pull.

    The other requests are probes, and joins with which Serf tries to reach a failed member.

    Raises:
        Unreadable: the request is cut off, too long, encrypted, or not from memberlist.
    """
    if stream.read(1) != bytes([Kind.COMPRESSED]):  # Consul compresses each request.
        raise Unreadable

    try:
        request = msgpack.Unpacker(stream, raw=True, max_buffer_size=_REQUEST_BYTES_MAX).unpack()
        start = _decompress_start(request[b"Buf"])
        header = msgpack.Unpacker(io.BytesIO(start[1:]), raw=True).unpack()
        return start[0] == Kind.PUSH_PULL and not header[b"Join"]
    except (LookupError, ValueError, TypeError, msgpack.UnpackException) as error:
        raise Unreadable from error


def _decompress_start(compressed: bytes) -> bytes:
    """Return the first bytes of a message that Go's compress/lzw wrote. Python has no LZW."""
    start = compressed[: _HEADER_CODES * _LZW_CODE_BITS // 8]
    bits = int.from_bytes(start, "little")
    offsets = range(0, 8 * len(start) - _LZW_CODE_BITS + 1, _LZW_CODE_BITS)
    codes = [(bits >> offset) % 2**_LZW_CODE_BITS for offset in offsets]

    phrases: list[bytes] = []
    for code in codes:
        if code < _LZW_CLEAR:
            phrases.append(bytes([code]))
        elif code >= _LZW_FIRST_PHRASE:
            # The code stands for an earlier phrase, and the first byte of the one that followed it.
            earlier, *following = phrases[code - _LZW_FIRST_PHRASE :]
            phrases.append(earlier + (following[0] if following else earlier)[:1])
    return b"".join(phrases)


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
