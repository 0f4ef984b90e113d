"""Changes settings of the nodes' machine for the lab, through the node agent. The old values are saved first, and `lab down` restores them.

They are a higher inotify limit, for seven nodes with systemd, and a blackhole route for the lab's address range, so that traffic to removed
nodes is dropped.
"""

import json

from lab.core import paths
from lab.core.nodes import Call

INOTIFY_INSTANCES = 512
"""kind's documentation, known issues, "pod errors due to too many open files"."""
RANGE = "198.19.0.0/16"
"""Upper half of RFC 2544's range for benchmarks, which no real network uses. Proxies that invent addresses (sing-box, Clash) begin in the
lower half."""
EARLIER_RANGE = "198.18.0.0/15"
"""Of versions whose record does not say whether the route was there before."""


RECORD = "machine"
"""Name under which the node agent keeps the old values, on that machine."""


def _before(ask: Call) -> str:
    """The old values, or "" if the lab has not changed them. Earlier versions kept them where `lab` runs."""
    earlier = paths.STATE / "host.json"
    return str(ask("kept", name=RECORD)) or (earlier.read_text(encoding="utf-8") if earlier.exists() else "")


def prepare(ask: Call) -> None:
    """Change limit and route. Idempotent; saves the old values first."""
    if not _before(ask):
        before = {"inotify_instances": ask("raise_inotify", at_least=0), "blackhole": ask("has_blackhole", cidr=RANGE)}
        ask("keep", name=RECORD, text=json.dumps(before))
    ask("raise_inotify", at_least=INOTIFY_INSTANCES)
    ask("blackhole", cidr=RANGE, there=True)


def restore(ask: Call) -> None:
    """Undo `prepare`. Idempotent."""
    saved = _before(ask)
    if not saved:
        return
    before = json.loads(saved)
    ask("restore_inotify", instances=before["inotify_instances"])
    if "blackhole" not in before:
        ask("blackhole", cidr=EARLIER_RANGE, there=False)
    if not before.get("blackhole"):
        ask("blackhole", cidr=RANGE, there=False)
