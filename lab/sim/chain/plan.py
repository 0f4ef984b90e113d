"""Turns an experiment into the plan of a simulated run: its timeline, traffic and faults.

The plan is made before the run and never changes. In each second, the simulation asks it what the
outside world does, for example whether Kafka's broker answers. Times are seconds since the start.

A run has four phases: *steady* without faults, the broker's *outage*, the *flood* of logs after it,
and *recovery*. During the flood, a synthetic *log burst* can make the pods write extra lines.
"""

from typing import NamedTuple

from lab.core.errors import Refused
from lab.experiments.experiment import Experiment
from lab.faults.churn_pods import ChurnPods
from lab.faults.fault import Fault
from lab.faults.flap_broker import FlapBroker
from lab.faults.partition_broker import PartitionBroker
from lab.faults.pause_broker import PauseBroker
from lab.faults.rolling_update import RollingUpdate
from lab.faults.stress_node import StressNode

APP_NODE_COUNT = 5
"""kind-config.yaml has this many app nodes."""
STEADY_START_S = 1
"""The history opens a second before the steady phase."""
LINES_PER_BURST_REQUEST = 200
"""One request of the synthetic log burst writes this many lines (loadtests/shared.py)."""


class Phase(NamedTuple):
    """Says when a phase begins and ends."""

    name: str
    begin_s: int
    end_s: int


class PlannedFault(NamedTuple):
    """Says when a fault is injected and healed, counted from the start of the run."""

    fault: Fault
    inject_s: float
    heal_s: float


class RunPlan:
    """Holds the timeline and the size of a simulated run.

    If the experiment sets `agents`, that is the number of pods. Nodes and traffic then grow in
    proportion, so that each node has the same load as in the lab.

    Attributes:
        steady, outage, flood, recovery: the whole second at which each phase begins.
        end: the second at which the run ends.
        pods: the number of pods at the start, each with one agent.
        scale: `pods` divided by the experiment's `workload.pods`.
        nodes: the number of app nodes.
        requests_per_s: users' requests for pages, over all pods.
        burst_requests_per_s: the requests of the synthetic log burst, over all pods.
        time_lapse: if set, the pods write the logs of a long outage during a short one. Its times
            count from `outage`.

    Raises:
        Refused: the simulator has no model of a fault.
    """

    def __init__(self, experiment: Experiment) -> None:
        for fault in experiment.faults:
            _refuse_unless_modelled(fault)

        self.steady = STEADY_START_S
        self.outage = self.steady + round(experiment.steady_s)
        self.flood = self.outage + round(experiment.outage_s)
        self.recovery = self.flood + round(experiment.flood_s)
        self.end = self.recovery + round(experiment.recovery_s)

        workload = experiment.workload
        self.pods = experiment.agents or workload.pods
        self.scale = self.pods / workload.pods
        self.nodes = max(1, round(APP_NODE_COUNT * self.scale))
        self.requests_per_s = self.scale * workload.requests_per_s
        burst_lines_per_s = self.scale * workload.flood_lines_per_s
        self.burst_requests_per_s = burst_lines_per_s / LINES_PER_BURST_REQUEST

        self.time_lapse = experiment.time_lapse
        self.faults = [
            PlannedFault(fault, self.outage + fault.inject_at_s, self.outage + fault.heal_at_s)
            for fault in experiment.faults
        ]

    def phases(self) -> list[Phase]:
        """Return the run's phases. An empty one is left out, unless it is the recovery."""
        before_recovery = [
            Phase("steady", self.steady, self.outage),
            Phase("outage", self.outage, self.flood),
            Phase("flood", self.flood, self.recovery),
        ]
        phases = [phase for phase in before_recovery if phase.end_s > phase.begin_s]
        return [*phases, Phase("recovery", self.recovery, self.end)]

    def is_flooding(self, at_s: int) -> bool:
        """Return whether the synthetic log burst is on in the second that starts at `at_s`."""
        return self.burst_requests_per_s > 0 and self.flood <= at_s < self.recovery

    def page_requests(self, at_s: int) -> int:
        """Return how many pages users request in this second. They start with the steady phase."""
        if at_s < self.steady:
            return 0
        return arrivals_in_second(self.requests_per_s, at_s)

    def burst_requests(self, at_s: int) -> int:
        """Return how many requests the synthetic log burst makes in this second."""
        if not self.is_flooding(at_s):
            return 0
        return arrivals_in_second(self.burst_requests_per_s, at_s)

    def time_lapse_lines(self, at_s: int) -> float:
        """Return the extra lines that all pods write for the time-lapse in this second."""
        lapse = self.time_lapse
        if lapse is None:
            return 0.0

        # The lines are written at an even rate, and the writing may cover only part of the second.
        since_s = at_s - self.outage
        writing_s = max(0.0, min(since_s + 1, lapse.rest_at_s) - max(since_s, lapse.begin_s))
        return writing_s * self.scale * lapse.extra_lines / (lapse.rest_at_s - lapse.begin_s)

    def is_broker_up(self, at_s: float) -> bool:
        """Return whether the broker answers."""
        for fault, inject_s, _ in self._active_faults(at_s):
            if isinstance(fault, PauseBroker | PartitionBroker):
                return False
            if isinstance(fault, FlapBroker):
                in_cycle_s = (at_s - inject_s) % (fault.away_s + fault.back_s)
                if in_cycle_s < fault.away_s:
                    return False
        return True

    def stress_workers_by_node(self, at_s: float) -> list[int]:
        """Return the number of busy processes that faults run on each node."""
        workers = [0] * self.nodes
        for stress in self._active_stresses(at_s):
            for node in range(min(stress.nodes, self.nodes)):
                workers[node] += stress.workers
        return workers

    def frozen_kubelets(self, at_s: float) -> int:
        """Return the number of nodes, counted from the first, whose kubelet is frozen."""
        counts = [stress.nodes for stress in self._active_stresses(at_s) if stress.freeze_kubelet]
        return max(counts, default=0)

    def pods_wanted(self, at_s: float) -> int:
        """Return the Deployment's replicas. Churn lowers them in the first half of each period."""
        for fault, inject_s, _ in self._active_faults(at_s):
            if isinstance(fault, ChurnPods):
                half_periods = (at_s - inject_s) // fault.half_period_s
                if half_periods % 2 == 0:
                    return round(self.pods * fault.pods_low / fault.pods_high)
        return self.pods

    def rolling_update(self, at_s: float) -> RollingUpdate | None:
        """Return the rolling update that is active at that time, if any."""
        for fault, _, _ in self._active_faults(at_s):
            if isinstance(fault, RollingUpdate):
                return fault
        return None

    def _active_faults(self, at_s: float) -> list[PlannedFault]:
        return [planned for planned in self.faults if planned.inject_s <= at_s < planned.heal_s]

    def _active_stresses(self, at_s: float) -> list[StressNode]:
        return [fault for fault, _, _ in self._active_faults(at_s) if isinstance(fault, StressNode)]


def arrivals_in_second(rate_per_s: float, at_s: int) -> int:
    """Return how many of an evenly paced stream arrive in one second: 2, 3, 2, 3 ... at 2.5/s."""
    return int((at_s + 1) * rate_per_s) - int(at_s * rate_per_s)


def _refuse_unless_modelled(fault: Fault) -> None:
    if isinstance(fault, PauseBroker | FlapBroker | ChurnPods | RollingUpdate | StressNode):
        return

    cause = "the simulator has no model of it"
    if isinstance(fault, PartitionBroker):
        if fault.loss_ratio == 1:
            return
        cause = (
            "the simulator can drop all packets to the broker (loss_ratio 1), "
            "but not a share of them"
        )
    advice = "run it on containers: lab run EXPERIMENT"
    raise Refused(f"simulate the fault {fault.fault}", cause, advice)
