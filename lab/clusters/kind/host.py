"""Changes settings of the nodes' machine for the lab, through the node agent. The old values are saved first, and `lab down` restores them.

They are a higher inotify limit, for seven nodes with systemd, and a blackhole route for the lab's address range, so that traffic to removed
nodes is dropped.
"""

import json

from lab.agent.commands import Handlers
from lab.agent.protocol import Transport, send
from lab.core import paths

INOTIFY_INSTANCES = 2048
"""With cgroup v2, containerd takes an instance for each container, so the 512 that kind recommends are too few for about 75 pods."""
LAB_ADDRESS_RANGE = "198.19.0.0/16"
"""This is the upper half of RFC 2544's benchmark range, which no real network uses. Proxies that hand out fake addresses (sing-box,
Clash) start in the lower half."""
LEGACY_ADDRESS_RANGE = "198.18.0.0/15"
"""A saved record without the key `blackhole` stands for a route to this range."""


SAVED_SETTINGS_NAME = "machine"
"""The node agent saves the old values under this name, on the engine's machine."""


def _saved_settings(agent: Transport) -> str:
    """Return the saved old values, from the node agent or else from the local state folder; "" if nothing was changed."""
    earlier = paths.STATE / "host.json"
    return send(agent, Handlers.load_text, name=SAVED_SETTINGS_NAME) or (earlier.read_text(encoding="utf-8") if earlier.exists() else "")


def apply_host_settings(agent: Transport) -> None:
    """Save the old values, then raise the inotify limit and add the route. Repeating the call changes nothing."""
    if not _saved_settings(agent):
        before = {
            "inotify_instances": send(agent, Handlers.raise_inotify, at_least=0),
            "blackhole": send(agent, Handlers.has_blackhole, cidr=LAB_ADDRESS_RANGE),
        }
        send(agent, Handlers.save_text, name=SAVED_SETTINGS_NAME, text=json.dumps(before))
    send(agent, Handlers.raise_inotify, at_least=INOTIFY_INSTANCES)
    send(agent, Handlers.blackhole, cidr=LAB_ADDRESS_RANGE, there=True)


def restore_host_settings(agent: Transport) -> None:
    """Undo `apply_host_settings`. Idempotent."""
    saved = _saved_settings(agent)
    if not saved:
        return
    before = json.loads(saved)
    send(agent, Handlers.restore_inotify, instances=before["inotify_instances"])
    if "blackhole" not in before:
        send(agent, Handlers.blackhole, cidr=LEGACY_ADDRESS_RANGE, there=False)
    if not before.get("blackhole"):
        send(agent, Handlers.blackhole, cidr=LAB_ADDRESS_RANGE, there=False)
