"""Keeps a user's shipper inside the lab's network, with firewall rules in the nodes of kind.

The rules cover the pods' traffic (FORWARD), that of the node and its hostNetwork pods (OUTPUT), and
Docker's DNS server in each node, which would forward queries to the outside. A privileged pod could
delete the rules, so they prevent accidents and are no sandbox for hostile code.
"""

from collections.abc import Sequence

from lab.core.nodes import Nodes, in_parallel

CHAIN = "LAB-EGRESS"
TIMEOUT_S = 60.0
"""The scripts take 0.1 s on an idle machine, but wait while kube-proxy writes its rules."""

_RULES = (
    # Allow answers, for example to the host at a published port.
    "-m conntrack --ctdir REPLY -j RETURN",
    # Reject Docker's DNS server, but allow the rest of the loopback range.
    "-d 127.0.0.11 -j REJECT",
    "-d 127.0.0.0/8 -j RETURN",
    # Reject the host on the lab's bridge, and the default bridge of the lab's own engine.
    "-d 198.19.176.1 -j REJECT",
    "-d 198.19.177.0/24 -j REJECT",
    # Allow the lab's nodes, pods and services (kind-config.yaml), and nothing else.
    "-d 198.19.0.0/16 -j RETURN",
    "-j REJECT",
)
_RULE_LINES = "".join(f"-A {CHAIN} {rule}\n" for rule in _RULES)
_BUILT_IN_CHAINS = "INPUT FORWARD OUTPUT"
_IPV6_RULE = f"! -o lo -m comment --comment {CHAIN} -j REJECT"
_SERVICE_RANGE_HALVES = "198.19.192.0/21 198.19.200.0/21"
"""A node has an `unreachable` route to the service range (`lab.clusters.kind.network`), which would
keep hostNetwork pods from Kafka, CoreDNS and the API server. Routes to its halves override it."""
_HOSTS_FILES = "/etc/hosts /var/lib/kubelet/pods/*/containers/kube-proxy/../../etc-hosts"

# Without Docker's DNS server, the kubelet and kube-proxy need the API server in their hosts files.
# Its name comes from a line such as `server: https://cascade-lab-control-plane:6443`.
_PIN_API_SERVER = f"""
api=$(sed -n 's|.*server: https://\\([^:]*\\):.*|\\1|p' /etc/kubernetes/kubelet.conf)
entry="$(getent ahostsv4 "$api" | sed -n '1s/ .*//p') $api # {CHAIN}"
for file in {_HOSTS_FILES}; do
  [ ! -f "$file" ] || grep -q {CHAIN} "$file" || echo "$entry" >>"$file"
done"""

# `-C` checks whether a rule exists, so that a second run inserts nothing.
_BLOCK_IPV4 = f"""
iptables-restore -w --noflush <<END
*filter
:{CHAIN} - [0:0]
{_RULE_LINES}COMMIT
END
for hook in {_BUILT_IN_CHAINS}; do
  iptables -w -C $hook -j {CHAIN} 2>/dev/null || iptables -w -I $hook -j {CHAIN}
done
for range in {_SERVICE_RANGE_HALVES}; do ip route replace $range dev eth0; done"""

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
  if grep -qs {CHAIN} "$file"; then
    kept=$(grep -v {CHAIN} "$file")
    printf '%s\\n' "$kept" >"$file"
  fi
done
"""


def block_egress(nodes: Nodes, names: Sequence[str]) -> None:
    """Reject connections and DNS queries that leave the lab from these nodes. It is idempotent."""
    script = _PIN_API_SERVER + _BLOCK_IPV4 + _BLOCK_IPV6
    in_parallel(names, lambda node: nodes.shell(node, script, timeout_s=TIMEOUT_S))


def unblock_egress(nodes: Nodes, names: Sequence[str]) -> None:
    """Undo `block_egress`, also on nodes where nothing is blocked."""
    script = _REMOVE_RULES + _UNPIN_API_SERVER
    in_parallel(names, lambda node: nodes.shell(node, script, timeout_s=TIMEOUT_S))
