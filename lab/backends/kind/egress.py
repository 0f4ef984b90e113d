"""Keeps a user's shipper inside the lab's network, with firewall rules in the nodes of kind.

The rules cover the pods' traffic (FORWARD), that of the node and its hostNetwork pods (OUTPUT), and
Docker's DNS server in each node, which would forward queries to the outside. A privileged pod could
delete the rules, so they prevent accidents and are no sandbox for hostile code.
"""

from collections.abc import Sequence

from lab.core.nodes import Nodes, in_parallel

CHAIN = "LAB-EGRESS"
_MARKER = CHAIN
"""This comment marks the lab's lines in hosts files and its IPv6 rules, so they can be removed."""
TIMEOUT_S = 60.0
"""The scripts take 0.1 s on an idle machine, but wait while kube-proxy writes its rules."""

# These must agree with kind-config.yaml and `lab.clusters.kind`.
_LAB_RANGE = "198.19.0.0/16"  # All nodes, pods and services.
_HOST_ADDRESS = "198.19.176.1"  # The host, on the nodes' bridge.
_DEFAULT_BRIDGE = "198.19.177.0/24"  # That of the Docker daemon which the lab may start itself.
_SERVICE_RANGE_HALVES = "198.19.192.0/21 198.19.200.0/21"  # Together they are 198.19.192.0/20.

_RULES = (
    # Allow answers, for example to the host at a published port.
    "-m conntrack --ctdir REPLY -j RETURN",
    # Reject Docker's DNS server, but allow the rest of the loopback range.
    "-d 127.0.0.11 -j REJECT",
    "-d 127.0.0.0/8 -j RETURN",
    # Allow the lab's range, except for the parts that lead out of the cluster.
    f"-d {_HOST_ADDRESS} -j REJECT",
    f"-d {_DEFAULT_BRIDGE} -j REJECT",
    f"-d {_LAB_RANGE} -j RETURN",
    "-j REJECT",
)
_RULE_LINES = "\n".join(f"-A {CHAIN} {rule}" for rule in _RULES)
_BUILT_IN_CHAINS = "INPUT FORWARD OUTPUT"
"""Docker's DNS server is a local address of the node, so a pod's query to it passes INPUT."""
_IPV6_RULE = f"! -o lo -m comment --comment {_MARKER} -j REJECT"

# The detour through containers/kube-proxy selects only that pod's hosts file.
_HOSTS_FILES = "/etc/hosts /var/lib/kubelet/pods/*/containers/kube-proxy/../../etc-hosts"

# Without Docker's DNS server, the kubelet and kube-proxy need the API server in their hosts files.
# Its name comes from a line such as `server: https://cascade-lab-control-plane:6443`.
# getent prints lines such as `198.19.176.2 STREAM name`, and the first address is taken.
_PIN_API_SERVER = rf"""
api=$(sed -n 's|.*server: https://\([^:]*\):.*|\1|p' /etc/kubernetes/kubelet.conf)
entry="$(getent ahostsv4 "$api" | sed -n '1s/ .*//p') $api # {_MARKER}"
for file in {_HOSTS_FILES}; do
  if [ -f "$file" ] && ! grep -q {_MARKER} "$file"; then
    echo "$entry" >>"$file"
  fi
done"""

# `-C` checks whether a rule exists, so that a second run inserts nothing.
_BLOCK_IPV4 = f"""
iptables-restore -w --noflush <<END
*filter
:{CHAIN} - [0:0]
{_RULE_LINES}
COMMIT
END
for hook in {_BUILT_IN_CHAINS}; do
  iptables -w -C $hook -j {CHAIN} 2>/dev/null || iptables -w -I $hook -j {CHAIN}
done"""

# A node has an `unreachable` route to the service range (`lab.clusters.kind.network`), which would
# keep hostNetwork pods from Kafka, CoreDNS and the API server. Routes to its halves override it.
_ROUTE_SERVICES = f"""
for range in {_SERVICE_RANGE_HALVES}; do ip route replace $range dev eth0; done"""

# The rule tests the outgoing interface, which a packet in INPUT does not have.
_BLOCK_IPV6 = f"""
if grep -qs eth0 /proc/net/if_inet6; then
  for hook in FORWARD OUTPUT; do
    ip6tables -w -C $hook {_IPV6_RULE} 2>/dev/null || ip6tables -w -I $hook {_IPV6_RULE}
  done
fi
"""

_REMOVE_RULES = f"""
for hook in {_BUILT_IN_CHAINS}; do
  while iptables -w -D $hook -j {CHAIN} 2>/dev/null; do :; done
  while ip6tables -w -D $hook {_IPV6_RULE} 2>/dev/null; do :; done
done
for range in {_SERVICE_RANGE_HALVES}; do ip route del $range 2>/dev/null || true; done
if iptables -w -S {CHAIN} >/dev/null 2>&1; then
  iptables -w -F {CHAIN}
  iptables -w -X {CHAIN}
fi"""

# The hosts files are bind mounts, so they must be rewritten in place.
_UNPIN_API_SERVER = f"""
for file in {_HOSTS_FILES}; do
  if grep -qs {_MARKER} "$file"; then
    kept=$(grep -v {_MARKER} "$file")
    printf '%s\\n' "$kept" >"$file"
  fi
done
"""


def block_egress(nodes: Nodes, names: Sequence[str]) -> None:
    """Reject connections and DNS queries that leave the lab from these nodes. It is idempotent."""
    script = _PIN_API_SERVER + _BLOCK_IPV4 + _ROUTE_SERVICES + _BLOCK_IPV6
    in_parallel(names, lambda node: nodes.shell(node, script, timeout_s=TIMEOUT_S))


def unblock_egress(nodes: Nodes, names: Sequence[str]) -> None:
    """Undo `block_egress`, also on nodes where nothing is blocked."""
    script = _REMOVE_RULES + _UNPIN_API_SERVER
    in_parallel(names, lambda node: nodes.shell(node, script, timeout_s=TIMEOUT_S))
