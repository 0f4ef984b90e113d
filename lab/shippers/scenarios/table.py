"""Lists the built-in scenarios, and arranges a selection in rounds.

A round is a group of scenarios that run at the same time, each on a node of its own. A scenario
without a `tier` runs only with `--thorough`, or if the user names it.
"""

from collections.abc import Iterable, Sequence
from difflib import get_close_matches
from functools import partial
from typing import get_args

from lab.core.errors import Command, Refused
from lab.shippers.scenarios.scenario import Scenario, Tier
from lab.shippers.scenarios.steps.long_lines import WriteLongLines, WriteOversizedLine
from lab.shippers.scenarios.steps.outages import CutOff, Reconnect, RefuseConnections
from lab.shippers.scenarios.steps.pods import (
    CrashContainer,
    DeletePods,
    ReplacePod,
    RunShortLivedPods,
)
from lab.shippers.scenarios.steps.rejections import ChangeFieldType, RejectRequestsStep, WriteBurst
from lab.shippers.scenarios.steps.restarts import KillShipperStep, UpdateShipper
from lab.shippers.scenarios.steps.side_effects import (
    RefuseOneOutput,
    WriteFromManyPods,
    WriteRejectedLine,
)
from lab.shippers.scenarios.steps.topics import RecreateTopics
from lab.shippers.scenarios.steps.writing import FillLog, RotateLog, Write, WriteBacklog

# The control has no fault. Its 2,000 lines show to a few percent how much a config's sampler drops.
CONTROL = Scenario(
    "control", "Nothing goes wrong", [Write(seconds=10, lines_per_s=200)], tier="quick"
)

_UPDATE = [Write(seconds=5), UpdateShipper()]
# Shippers store their offsets at least every 10 s, so they have done so before the kill.
_KILL = [Write(seconds=15), KillShipperStep()]
# librdkafka and the Collector give a line up after 300 s. At this rate, the log is not rotated.
_OUTLAST_RETRIES = [Write(seconds=315, lines_per_s=20)]
_reject = partial(RejectRequestsStep, seconds=30)
_frozen = partial(Scenario, destination_frozen=True)

# Fluent Bit can retry at most 16,384 chunks. At one chunk for each pod and second, 40 pods reach
# that limit after 410 s of an outage.
BUSY_NODE = Scenario(
    "busy-node",
    "40 pods write while the destination refuses connections",
    [RefuseConnections(seconds=2), WriteFromManyPods(seconds=450)],
)

SCENARIOS = [
    CONTROL,
    Scenario("rolling-update", "The shipper gets a rolling update", _UPDATE, tier="quick"),
    Scenario(
        "short-lived-pods", "Pods live for two seconds", [RunShortLivedPods()], tier="default"
    ),
    Scenario(
        "long-lines",
        "Lines above 16 KB are split by the container runtime",
        [WriteLongLines()],
        tier="default",
    ),
    Scenario(
        "oversized-line", "One line is larger than 1 MiB", [WriteOversizedLine()], tier="default"
    ),
    # These scenarios pause the destination for all nodes.
    _frozen(
        "outage",
        "The destination is away for more than five minutes",
        _OUTLAST_RETRIES,
        tier="default",
    ),
    _frozen(
        "update-in-outage", "The shipper gets a rolling update in an outage", _UPDATE, tier="quick"
    ),
    _frozen("kill-in-outage", "The shipper is killed in an outage", _KILL, tier="quick"),
    _frozen("backlog", "A backlog outgrows the shipper's queue", [WriteBacklog()], tier="default"),
    _frozen("deleted-pods", "Pods are deleted in an outage", [DeletePods()], tier="default"),
    # This one disturbs all nodes.
    Scenario(
        "topic-recreated",
        "The topic is deleted and created again",
        [RecreateTopics()],
        tier="default",
    ),
    # These combine or repeat faults on one node.
    Scenario(
        "backlog-then-update",
        "In one outage, a backlog builds up and the shipper is updated",
        [CutOff(seconds=2), WriteBacklog(seconds=140), UpdateShipper()],
    ),
    Scenario(
        "deleted-pods-then-update",
        "In one outage, pods are deleted and the shipper is updated",
        [CutOff(seconds=2), DeletePods(), UpdateShipper()],
    ),
    Scenario(
        "flapping",
        "The destination is away for 15 s and back for 5 s, four times",
        [CutOff(seconds=15), Reconnect()] * 4,
    ),
    Scenario(
        "fast-rotation",
        "The log is rotated every 20 s while the destination is up",
        [RotateLog(times=3)],
    ),
    Scenario(
        "refused",
        "The destination refuses connections for a minute",
        [RefuseConnections(seconds=60)],
    ),
    Scenario(
        "update-full-log",
        "The shipper is updated while a log file is nearly full",
        [FillLog(), UpdateShipper()],
    ),
    Scenario(
        "container-crash",
        "A container crashes and is restarted, twice",
        [Write(seconds=3), CrashContainer(), CrashContainer()],
    ),
    Scenario(
        "pod-replaced",
        "A pod is replaced under the same name",
        [Write(seconds=5), ReplacePod(seconds=10)],
    ),
    # Here a server is up, but rejects lines.
    Scenario("status-429", "The server answers 429 for 30 s", [_reject(reason="429")]),
    Scenario("status-500", "The server answers 500 for 30 s", [_reject(reason="500")]),
    Scenario("status-503", "The server answers 503 for 30 s", [_reject(reason="503")]),
    Scenario("login-refused", "The server refuses the login for 30 s", [_reject(reason="login")]),
    Scenario(
        "bulk-fails-in-part",
        "Half of each bulk request fails for 30 s",
        [_reject(reason="bulk-items")],
    ),
    Scenario(
        "field-changes-type", "A field is a number at first, and later a text", [ChangeFieldType()]
    ),
    Scenario(
        "large-batch", "A burst of lines exceeds the server's limit for a request", [WriteBurst()]
    ),
    # These look for the side effects of long retries.
    Scenario("rejected-line", "The server rejects one line every time", [WriteRejectedLine()]),
    Scenario(
        "dead-output",
        "One output's server refuses connections, and another is up",
        [RefuseOneOutput()],
    ),
    BUSY_NODE,
]

HARM_SCENARIOS = ("refused", "status-503", "rejected-line", "dead-output")
"""`lab shipper fix` adds these scenarios, to check that a patch makes nothing worse."""


def find_scenarios(names: Iterable[str], from_files: Sequence[Scenario] = ()) -> list[Scenario]:
    """Look up scenarios by name, in the table's order. One text may name several: `outage,backlog`.

    Raises:
        Refused: there is no such scenario.
    """
    scenarios = [*SCENARIOS, *from_files]
    known = [scenario.name for scenario in scenarios]
    wanted = []
    for text in names:
        wanted += [name.strip().lower() for name in text.split(",")]

    for name in wanted:
        if name not in known:
            similar = get_close_matches(name, known, 1)
            advice = similar[0] if similar else Command("lab shipper scenarios")
            raise Refused(f"find the scenario {name!r}", f"there are {', '.join(known)}", advice)
    return [scenario for scenario in scenarios if scenario.name in wanted]


def scenarios_of(tier: Tier) -> list[Scenario]:
    """Return the built-in scenarios of a tier and of the smaller ones."""
    tiers = get_args(Tier)
    included = tiers[: tiers.index(tier) + 1]
    return [scenario for scenario in SCENARIOS if scenario.tier in included]


def arrange_rounds(scenarios: Sequence[Scenario], nodes: int) -> list[list[Scenario]]:
    """Group the scenarios that can run at the same time, one on each node.

    First come the rounds with a running destination, then those that freeze it for all nodes, and
    last the scenarios that need a round of their own.
    """
    shareable = [scenario for scenario in scenarios if not scenario.needs_own_round]
    running = [scenario for scenario in shareable if not scenario.destination_frozen]
    frozen = [scenario for scenario in shareable if scenario.destination_frozen]
    own_rounds = [[scenario] for scenario in scenarios if scenario.needs_own_round]
    return [*_fill_nodes(running, nodes), *_fill_nodes(frozen, nodes), *own_rounds]


def _fill_nodes(scenarios: Sequence[Scenario], nodes: int) -> list[list[Scenario]]:
    on_one_node = [scenario for scenario in scenarios if not scenario.on_all_nodes]
    rounds = [on_one_node[first : first + nodes] for first in range(0, len(on_one_node), nodes)]
    return rounds + [scenario.copies(nodes) for scenario in scenarios if scenario.on_all_nodes]
