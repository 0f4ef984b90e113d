"""Measures link 5: gossip messages that agents dropped because their queue was full.

Old and new gossip libraries differ here. Before August 2018 the hand-off queue was a FIFO list of 1,024 messages, and any further
message was lost. Since then, messages about live members are handled first, newest first. Without dropped messages this makes little
difference. The source is hashicorp/memberlist net.go (`HandoffQueueDepth`), pull request 159.
"""

from collections.abc import Callable, Sequence
from functools import partial

from lab.core.protocols import Probe, Reading
from lab.probes.polling import SimpleProbe, measured


def dropped_messages(nodes: Sequence[str], dropped: Callable[[str], int]) -> Probe:
    """Return a probe of the messages that the agents of each node have dropped since its pods started.

    `dropped` counts them in a node's logs, so it misses the last lines of a deleted pod. A shorter interval would cost more file reads.
    """

    def sample() -> list[Reading]:
        return [measured("gossip_handoff_dropped", node, partial(dropped, node)) for node in nodes]

    return SimpleProbe("handoff", interval_s=5.0, timeout_s=5.0, sample=sample)
