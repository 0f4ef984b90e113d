"""Changes two settings of the machine that runs the nodes, and restores them for `lab down`.

Seven nodes with systemd need a higher inotify limit. A blackhole route for the lab's address range
makes sure that traffic to removed nodes is dropped. The engine may be on another machine, so the
node agent makes both changes, and also keeps the old values.
"""

import json

from lab.agent.commands import Handlers
from lab.agent.protocol import Transport, send

INOTIFY_INSTANCES = 2048
"""With cgroup v2, containerd takes an instance for each container, so the 512 that kind recommends
are too few for about 75 pods."""

LAB_ADDRESS_RANGE = "198.19.0.0/16"
"""This is the upper half of RFC 2544's benchmark range, which no real network uses. Proxies that
hand out fake addresses (sing-box, Clash) start in the lower half."""


SAVED_SETTINGS_NAME = "machine"
"""The node agent saves the old values under this name, on the engine's machine."""


def apply_host_settings(agent: Transport) -> None:
    """Save the old values, then raise the inotify limit and add the route. Idempotent."""
    # A second call must not save the lab's own values as the old ones.
    if not send(agent, Handlers.load_text, name=SAVED_SETTINGS_NAME):
        old_values = {
            "inotify_instances": send(agent, Handlers.raise_inotify, at_least=0),  # It only reads.
            "blackhole": send(agent, Handlers.has_blackhole, cidr=LAB_ADDRESS_RANGE),
        }
        send(agent, Handlers.save_text, name=SAVED_SETTINGS_NAME, text=json.dumps(old_values))

    send(agent, Handlers.raise_inotify, at_least=INOTIFY_INSTANCES)
    send(agent, Handlers.blackhole, cidr=LAB_ADDRESS_RANGE, there=True)


def restore_host_settings(agent: Transport) -> None:
    """Undo `apply_host_settings`, but keep a route that was there before. Idempotent."""
    saved = send(agent, Handlers.load_text, name=SAVED_SETTINGS_NAME)
    if not saved:
        return

    old_values = json.loads(saved)
    send(agent, Handlers.restore_inotify, instances=old_values["inotify_instances"])

    if not old_values["blackhole"]:
        send(agent, Handlers.blackhole, cidr=LAB_ADDRESS_RANGE, there=False)
