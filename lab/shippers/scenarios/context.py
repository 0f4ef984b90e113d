"""Gives the steps of a scenario their node, their pods, and ways to wait.

A step is a generator that yields whenever it waits, so that all scenarios of a round run in one
thread. An *order* tells a pod what to write: counted lines, and *heartbeats*, which show that the
shipper still sends. A *proof* says whether a step has really happened, which a pass requires.
"""

from collections.abc import Callable, Generator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Protocol

from lab.core.clock import Clock
from lab.faults.fault import Fault
from lab.shippers.results import Proof
from lab.shippers.scenarios.writer import HEARTBEAT_SUFFIX
from lab.shippers.testbed import Order, Testbed

Proofs = Proof | Mapping[str, Proof]
"""This is one proof for all shippers, or one for each by name."""
Waiting = Generator[None, None, None]
"""A step waits with `yield from`, as in `yield from context.sleep(5)`."""

LINES_PER_S = 50.0
"""This is a busy service's rate. A gap of a tenth of a second still shows."""
HEARTBEATS_PER_S = 10.0
"""A config that keeps one line in ten still delivers a heartbeat each second."""
USUAL_ORDER = Order(LINES_PER_S)


class Observer(Protocol):
    """Records what a scenario does, and injects its faults.

    A step may call `mark`, `scrape` and `inject`. For outages, it uses the `ScenarioContext`.
    """

    def add_proof(self, proof: Proofs) -> None:
        """Note what shows that a step has happened, or that it has not."""

    def mark(self, label: str) -> None:
        """Label the present moment in the charts."""

    def scrape(self) -> None:
        """Store the shippers' own metrics. Call it before a restart, which resets them."""

    def inject(self, fault: Fault) -> Callable[[], None]:
        """Inject a fault, and return the function that heals it."""

    def begin_outage(self, label: str, faults: Sequence[Fault]) -> None:
        """Inject faults that keep lines from their destination."""

    def end_outage(self) -> None:
        """Heal the faults of the present outage."""


@dataclass(slots=True)
class ScenarioContext:
    """Holds the state that the steps of one scenario share.

    Args:
        testbed: controls the pods that write lines, and the shippers' pods.
        node: the app node that only this scenario uses in its round.
        pods: the pods whose lines are counted. The first one stays until the end, and shows
            whether the shipper is stuck.

    Attributes:
        line_bytes: the sizes of the first pod's long lines, by their numbers.
        rejected_lines: the numbers of the first pod's lines that a server may always reject.
        restarts: how often the scenario has restarted each shipper's container.
    """

    testbed: Testbed
    clock: Clock
    node: str
    pods: list[str]
    observer: Observer
    line_bytes: dict[int, int] = field(default_factory=dict)
    rejected_lines: set[int] = field(default_factory=set)
    restarts: int = 0
    _is_writing: bool = False
    _pods_taken: int = 1  # The first pod is always in use.
    _prove_outage: Callable[[], Proofs] | None = None

    @property
    def heartbeat_stream(self) -> str:
        """Return the name under which the first pod's heartbeats are counted."""
        return self.pods[0] + HEARTBEAT_SUFFIX

    def write(self, order: Order = USUAL_ORDER) -> None:
        """Make the first pod follow this order, with heartbeats added, until it gets another."""
        self._is_writing = True
        self.line_bytes |= order.sizes
        with_heartbeats = replace(order, heartbeats_per_s=HEARTBEATS_PER_S)
        self.testbed.order(self.node, self.pods[0], with_heartbeats)

    def keep_writing(self) -> None:
        """Make the first pod write at the usual rate, unless it is writing already."""
        if not self._is_writing:
            self.write()

    def written(self, pod: str = "") -> int:
        """Return how many lines a pod, by default the first, has written."""
        return self.testbed.written().get(pod or self.pods[0], 0)

    def take_pods(self, count: int) -> list[str]:
        """Reserve and return `count` of the scenario's extra pods that no other step has used."""
        first = self._pods_taken
        self._pods_taken += count
        return self.pods[first : first + count]

    def begin_outage(
        self, label: str, faults: Sequence[Fault], prove: Callable[[], Proofs]
    ) -> None:
        """Begin an outage in place of the present one.

        `prove` is called just before the outage ends, which may be in a later step.
        """
        self.end_outage()
        self.observer.begin_outage(label, faults)
        self._prove_outage = prove

    def end_outage(self) -> None:
        """Record the proof of the present outage and end it, if there is one."""
        if self._prove_outage is not None:
            self.observer.add_proof(self._prove_outage())
            self._prove_outage = None
            self.observer.end_outage()

    def sleep(self, seconds: float) -> Waiting:
        """Wait this long, while the other scenarios of the round go on."""
        yield from self.wait_for(lambda: False, seconds)

    def wait_for(
        self, condition: Callable[[], object], timeout_s: float
    ) -> Generator[None, None, bool]:
        """Wait until the condition holds or the time is up, and return whether it holds."""
        deadline_s = self.clock.now_s() + timeout_s
        while not condition():
            if self.clock.now_s() >= deadline_s:
                return False
            yield
        return True
