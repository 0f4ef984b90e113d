"""Counts the gossip messages that Consul's agents dropped because their queue was full.

Old and new gossip libraries differ here. Before August 2018 the *hand-off queue* was a FIFO list of
1,024 messages, and any further message was lost. Since then, messages about live members are
handled first, newest first. Without dropped messages this makes little difference.
Source: hashicorp/memberlist net.go (`HandoffQueueDepth`), pull request 159.
"""

from collections.abc import Callable, Sequence
from functools import partial

from lab.core.protocols import Probe, Reading
from lab.probes.polling import SimpleProbe, measured

SERIES = "gossip_handoff_dropped"
INTERVAL_S = 5.0
"""A shorter interval would cost more reads of the nodes' log files."""


def dropped_messages(nodes: Sequence[str], count_dropped: Callable[[str], int]) -> Probe:
    """Return a probe of the messages that each node's agents have dropped since their pods started.

    `count_dropped` counts them in a node's logs, so it misses the last lines of a deleted pod.
    """

    def sample() -> list[Reading]:
        return [measured(SERIES, node, partial(count_dropped, node)) for node in nodes]

    return SimpleProbe("handoff", INTERVAL_S, timeout_s=5.0, sample=sample)
