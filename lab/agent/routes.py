"""Adds and removes the *blackhole* route, which drops packets to unused addresses of the lab.

The route keeps traffic to removed nodes on this machine. The module talks to the kernel through
rtnetlink(7), so it needs no other program.
"""

import errno
import os
import socket
import struct
import sys
from ipaddress import IPv4Network

from .processes import PROC

LAB_NETWORK = IPv4Network("198.18.0.0/15")
"""All addresses of the lab are in RFC 2544's benchmarking range."""
ROUTE_METRIC = 4096
"""The blackhole route has this metric, so that the route of any existing bridge wins."""

# These numbers are from Linux's rtnetlink.h and netlink.h.
_RTM_NEWROUTE = 24
_RTM_DELROUTE = 25
_NLM_F_REQUEST = 0x1
_NLM_F_ACK = 0x4
_NLM_F_EXCL = 0x200
_NLM_F_CREATE = 0x400
_MAIN_TABLE = 254
_PROTO_ANY = 0
_PROTO_STATIC = 4
_SCOPE_UNIVERSE = 0
_RTN_BLACKHOLE = 6
_RTA_DST = 1
_RTA_PRIORITY = 6

_SEQUENCE_NUMBER = 1
_MESSAGE_HEADER = struct.Struct("=IHHII")
"""A netlink message starts with its length, type, flags, sequence number and sender."""


def set_blackhole_route(cidr: str, *, present: bool) -> None:
    """Add or remove a route that drops packets to these addresses. The call is idempotent.

    Raises:
        OSError: the kernel refused the change.
        ValueError: the addresses are not all in the lab's range.
    """
    # The agent always runs on Linux, but the lab imports this module on macOS too.
    if sys.platform != "linux":
        raise OSError(errno.ENOSYS, "only Linux has such routes")

    network = IPv4Network(cidr)
    if not network.subnet_of(LAB_NETWORK):
        raise ValueError(f"{cidr} is not in the lab's range {LAB_NETWORK}")

    if present:
        route = _encode_route(network, _PROTO_STATIC)
        request = _encode_request(_RTM_NEWROUTE, _NLM_F_CREATE | _NLM_F_EXCL, route)
        already_done = errno.EEXIST
    else:
        # Released versions of the lab have created the route with another protocol.
        route = _encode_route(network, _PROTO_ANY)
        request = _encode_request(_RTM_DELROUTE, 0, route)
        already_done = errno.ESRCH

    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, socket.NETLINK_ROUTE) as kernel:
        kernel.sendall(request)
        reply = kernel.recv(4096)

    # The acknowledgement has the negated errno after its header, or 0 on success.
    error_number = -struct.unpack_from("=i", reply, _MESSAGE_HEADER.size)[0]
    if error_number not in (0, already_done):
        raise OSError(error_number, os.strerror(error_number))


def has_blackhole(cidr: str) -> bool:
    """Return whether a blackhole route to these addresses exists."""
    # The table has addresses in reversed hexadecimal bytes, and "*" for no interface.
    destination = IPv4Network(cidr).network_address.packed[::-1].hex().upper()
    routes = (PROC / "net/route").read_text(encoding="ascii").splitlines()
    return any(route.split()[:2] == ["*", destination] for route in routes)


def _encode_request(message_type: int, flags: int, body: bytes) -> bytes:
    length = _MESSAGE_HEADER.size + len(body)
    all_flags = _NLM_F_REQUEST | _NLM_F_ACK | flags
    return _MESSAGE_HEADER.pack(length, message_type, all_flags, _SEQUENCE_NUMBER, 0) + body


def _encode_route(network: IPv4Network, protocol: int) -> bytes:
    """Encode a `struct rtmsg`, followed by two attributes of 8 bytes each."""
    selector = struct.pack("=BBxx", socket.AF_INET, network.prefixlen)
    settings = struct.pack("=BBBB4x", _MAIN_TABLE, protocol, _SCOPE_UNIVERSE, _RTN_BLACKHOLE)
    destination = struct.pack("=HH4s", 8, _RTA_DST, network.network_address.packed)
    metric = struct.pack("=HHI", 8, _RTA_PRIORITY, ROUTE_METRIC)
    return selector + settings + destination + metric
