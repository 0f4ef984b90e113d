"""Reads protobuf messages without their schemas, because the receiver's image has no library.

A message is a series of fields (https://protobuf.dev/programming-guides/encoding). Each starts with
a tag, which holds the field's number and its *wire type*. The wire type tells what follows: a
*varint*, which is an integer of variable length; a length and as many bytes; or a fixed size.
"""

from collections.abc import Iterator

from lab.deployments.destinations.receiver.messages import BadRequest

_VARINT = 0
_LENGTH_AND_BYTES = 2
_FIXED_BYTES_BY_WIRE_TYPE = {1: 8, 5: 4}
_VARINT_BYTES_MAX = 10


def fields(message: bytes) -> Iterator[tuple[int, int | bytes]]:
    """Yield the number and the value of each field. Fields of a fixed size are skipped.

    Raises:
        BadRequest: the message is damaged.
    """
    position = 0
    while position < len(message):
        tag, position = _read_varint(message, position)
        number = tag >> 3
        wire_type = tag & 0b111

        if wire_type == _LENGTH_AND_BYTES:
            length, start = _read_varint(message, position)
            position = start + length
            yield number, message[start:position]
        elif wire_type == _VARINT:
            value, position = _read_varint(message, position)
            yield number, value
        elif wire_type in _FIXED_BYTES_BY_WIRE_TYPE:
            position += _FIXED_BYTES_BY_WIRE_TYPE[wire_type]
        else:
            raise BadRequest(f"the protobuf message has a field of the wire type {wire_type}")

    if position > len(message):
        raise BadRequest("the protobuf message is incomplete")


def children(message: bytes, field_number: int) -> list[bytes]:
    """Return the texts or messages in the field with this number, which may be repeated."""
    values = [value for number, value in fields(message) if number == field_number]
    return [value for value in values if isinstance(value, bytes)]


def _read_varint(message: bytes, position: int) -> tuple[int, int]:
    """Return the varint at a position, and the position after it. The bytes 96 01 are 150."""
    value = 0
    # Each byte has seven bits of the value, lowest first. Its top bit says that more follow.
    for index, byte in enumerate(message[position : position + _VARINT_BYTES_MAX]):
        value |= (byte & 0x7F) << (7 * index)
        if byte < 0x80:
            return value, position + index + 1
    raise BadRequest("the protobuf message has an incomplete number")
