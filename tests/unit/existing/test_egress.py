"""Tests the two programs of the NetworkPolicy check as real processes on loopback, and the policy's view of their pods."""

import socket
import subprocess
import sys
import time

from lab.clusters.existing import checks, egress, manifests

[LISTENER] = manifests.read("network-check")
[POLICY] = manifests.read("network")


def test_the_client_tells_the_listeners_ports_from_a_closed_one():
    with socket.socket() as closed, socket.socket() as first, socket.socket() as second:
        for one in (closed, first, second):
            one.bind(("127.0.0.1", 0))
        ports = [str(one.getsockname()[1]) for one in (first, closed, second)]
        first.close()
        second.close()
        client = [sys.executable, "-S", "-c", egress.CONNECT_SCRIPT, "127.0.0.1", *ports]
        with subprocess.Popen(
            [
                sys.executable,
                *LISTENER["spec"]["containers"][0]["command"][1:],
                "127.0.0.1",
                *ports[::2],
            ]
        ) as listener:
            try:
                deadline, expected, states = time.monotonic() + 20, ["open", "closed", "open"], []
                while states != expected and time.monotonic() < deadline:
                    states = subprocess.check_output(client, text=True).split()
            finally:
                listener.kill()
    assert states == expected


def test_the_policy_allows_only_the_control_port_to_the_listener():
    to_lab, to_dns = POLICY["spec"]["egress"]
    [excluded] = to_lab["to"][0]["podSelector"]["matchExpressions"]
    assert (excluded["operator"], excluded["values"]) == (
        "NotIn",
        [LISTENER["metadata"]["labels"][excluded["key"]]],
    )
    allowed = {str(port["port"]) for port in to_dns["ports"] if port["protocol"] == "TCP"}
    assert [port in allowed for port in LISTENER["spec"]["containers"][0]["args"][1:]] == [
        False,
        True,
    ]


def test_pods_on_the_host_network_bypass_the_policy():
    assert checks.why_policy_is_bypassed(manifests.support_objects()) is None
    assert "network-check, which use hostNetwork" in checks.why_policy_is_bypassed(
        [LISTENER | {"spec": LISTENER["spec"] | {"hostNetwork": True}}]
    )
