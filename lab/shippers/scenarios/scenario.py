"""Defines a scenario, and what it can do on its node.

A scenario's `run` is a generator that yields whenever it waits, so that all scenarios of a round run in one thread. It returns its proof.
"""

from collections.abc import Callable, Generator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Literal

from lab.core.clock import Clock
from lab.faults.fault import Fault
from lab.shippers.results import Proof
from lab.shippers.testbed import Order, Testbed

Steps = Generator[None, None, Proof | Mapping[str, Proof]]
"""The proof is one for all shippers, or one for each by name."""
LINES_PER_S = 50.0
"""This is a busy service's rate. A gap of a tenth of a second still shows."""
HEARTBEATS_PER_S = 10.0
"""A config that keeps one line in ten still delivers a heartbeat each second."""
LOG_REMOVAL_S = 2.0
"""The kubelet needs about this long to stop a deleted pod and to remove its container."""


@dataclass(slots=True)
class ScenarioContext:
    """Gives a scenario its node.

    Args:
        testbed: acts on the cluster.
        clock: tells the time.
        node: the app node that only this scenario uses in its round.
        pods: the pods whose lines are counted. The first one stays until the end, and shows whether the shipper is stuck.
        mark: labels the present moment in the charts.
        scrape: stores the shippers' own metrics. Call it before a restart, which resets them.

    Attributes:
        oversized: the numbers of the first pod's lines that Kafka cannot take.
        restarts: how often the scenario has restarted each shipper's container.
    """

    testbed: Testbed
    clock: Clock
    node: str
    pods: list[str]
    mark: Callable[[str], None]
    scrape: Callable[[], None]
    oversized: set[int] = field(default_factory=set)
    restarts: int = 0

    def write(self, lines_per_s: float = LINES_PER_S, sizes: Mapping[int, int] | None = None) -> None:
        """Make the first pod write until the scenario ends. `sizes` has the bytes of single lines, by their number."""
        self.testbed.order(self.node, self.pods[0], Order(lines_per_s, HEARTBEATS_PER_S, dict(sizes or {})))

    def written(self, pod: str = "") -> int:
        """Return the lines that a pod, by default the first, has written."""
        return self.testbed.written().get(pod or self.pods[0], 0)

    def delete_pods(self, pods: Sequence[str]) -> Generator[None, None, bool]:
        """Delete pods that have stopped writing, and return whether their logs are gone.

        The kubelet removes a log either at once or in its next garbage collection, up to a minute later. The lab removes what the kubelet
        has left, so that every test sees the first case.
        """

        def are_gone() -> bool:
            return not any(self.testbed.log_files(self.node, pod) for pod in pods)

        self.mark("Pods deleted" if len(pods) > 1 else "Pod deleted")
        for pod in pods:
            self.testbed.delete_writer(pod)
        if not (yield from self.wait_for(are_gone, LOG_REMOVAL_S)):
            self.testbed.remove_logs(self.node, pods)
        return are_gone()

    def sleep(self, seconds: float) -> Generator[None, None, None]:
        """Let this time pass."""
        yield from self.wait_for(lambda: False, seconds)

    def wait_for(self, condition: Callable[[], object], timeout_s: float) -> Generator[None, None, bool]:
        """Wait until the condition holds or the time is up, and return whether it holds."""
        deadline_s = self.clock.now_s() + timeout_s
        while not (holds := bool(condition())) and self.clock.now_s() < deadline_s:
            yield
        return holds


@dataclass(frozen=True, slots=True)
class Scenario:
    """Describes one way to lose a line.

    Args:
        name: its name for `--scenario` and `--accept`.
        title: says what happens, in a sentence without a full stop.
        run: makes it happen, and returns the proof.
        duration_s: its usual length. In an outage, shorter scenarios start later, so that no time-out costs them a line.
        kafka: `up`, `away` for its whole length, or `changed` if it affects all nodes and needs a round of its own.
        quick: it is part of `--quick`.
        extra_pods: the number of further pods that are running, and known to the shippers, when it begins.
        node_faults: returns the faults that its node has during the round.
    """

    name: str
    title: str
    run: Callable[[ScenarioContext], Steps]
    duration_s: float
    kafka: Literal["up", "away", "changed"] = "up"
    quick: bool = False
    extra_pods: int = 0
    node_faults: Callable[[str], Sequence[Fault]] = lambda _: ()
