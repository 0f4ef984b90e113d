"""Turns an experiment into the plan of a simulated run: its timeline, traffic and faults.

The plan is made before the run and never changes. In each second, the simulation asks it what the
outside world does, for example whether Kafka's broker answers. Times are seconds since the start.

A run has four phases: *steady* without faults, the broker's *outage*, the *flood* of logs after it,
and *recovery*. During the flood, a synthetic *log burst* can make the pods write extra lines.
"""

from typing import NamedTuple, TypeVar

from lab.core.errors import Command, Refused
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
"""The run's first second comes before the steady phase, and lists the initial nodes and pods."""
LINES_PER_BURST_REQUEST = 200
"""One request of the synthetic log burst writes this many lines (loadtests/shared.py)."""

FaultT = TypeVar("FaultT", bound=Fault)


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

    An experiment can be simulated at a larger size than it runs on containers. If it has 10 pods
    and sets `agents` to 100, the plan has 100 pods, 50 nodes and ten times the traffic.

    Raises:
        Refused: the simulator has no model of a fault.
    """

    def __init__(self, experiment: Experiment) -> None:
        for fault in experiment.faults:
            _refuse_unless_modelled(fault)

        self.steady_begin_s = STEADY_START_S
        self.outage_begin_s = self.steady_begin_s + round(experiment.steady_s)
        self.flood_begin_s = self.outage_begin_s + round(experiment.outage_s)
        self.recovery_begin_s = self.flood_begin_s + round(experiment.flood_s)
        self.end_s = self.recovery_begin_s + round(experiment.recovery_s)

        workload = experiment.workload
        self.pod_count = experiment.agents or workload.pods  # Each pod has one Consul agent.
        self.scale = self.pod_count / workload.pods  # The run is this many times as large.
        self.node_count = max(1, round(APP_NODE_COUNT * self.scale))
        self.requests_per_s = self.scale * workload.requests_per_s
        burst_lines_per_s = self.scale * workload.flood_lines_per_s
        self.burst_requests_per_s = burst_lines_per_s / LINES_PER_BURST_REQUEST
        self.has_log_burst = burst_lines_per_s > 0 and self.recovery_begin_s > self.flood_begin_s

        # With a *time-lapse*, the pods write the logs of a long outage during a short one.
        lapse = experiment.time_lapse
        self.nodes_with_pods = min(self.node_count, self.pod_count)
        self.time_lapse = lapse.on_whole_nodes(self.nodes_with_pods) if lapse else None

        begin_s = self.outage_begin_s
        self.faults = [
            PlannedFault(fault, begin_s + fault.inject_at_s, begin_s + fault.heal_at_s)
            for fault in experiment.faults
        ]

    def phases(self) -> list[Phase]:
        """Return the run's phases. An empty one is left out, unless it is the recovery."""
        before_recovery = [
            Phase("steady", self.steady_begin_s, self.outage_begin_s),
            Phase("outage", self.outage_begin_s, self.flood_begin_s),
            Phase("flood", self.flood_begin_s, self.recovery_begin_s),
        ]
        phases = [phase for phase in before_recovery if phase.end_s > phase.begin_s]
        return [*phases, Phase("recovery", self.recovery_begin_s, self.end_s)]

    def is_log_burst_on(self, at_s: int) -> bool:
        return self.has_log_burst and self.flood_begin_s <= at_s < self.recovery_begin_s

    def page_requests(self, at_s: int) -> int:
        """Return how many pages users request in this second. They start with the steady phase."""
        if at_s < self.steady_begin_s:
            return 0
        return arrivals_in_second(self.requests_per_s, at_s)

    def burst_requests(self, at_s: int) -> int:
        if not self.is_log_burst_on(at_s):
            return 0
        return arrivals_in_second(self.burst_requests_per_s, at_s)

    def flooded_node_count(self) -> int | None:
        """Return how many nodes, from the first on, get the time-lapse's lines, or None for all."""
        lapse = self.time_lapse
        if lapse is None or lapse.nodes_share == 1:
            return None
        return lapse.flooded_node_count(self.nodes_with_pods)

    def time_lapse_lines(self, at_s: int) -> float:
        """Return the extra lines that all pods write for the time-lapse in this second."""
        lapse = self.time_lapse
        if lapse is None:
            return 0.0

        # The lines are written evenly until a rest begins. Both times count from the outage.
        since_outage_s = at_s - self.outage_begin_s
        from_s = max(since_outage_s, lapse.begin_s)
        until_s = min(since_outage_s + 1, lapse.rest_at_s)
        writing_s = max(0.0, until_s - from_s)
        return writing_s * self.scale * lapse.extra_lines / (lapse.rest_at_s - lapse.begin_s)

    def is_broker_up(self, at_s: float) -> bool:
        pauses = self._active(PauseBroker, at_s)
        partitions = self._active(PartitionBroker, at_s)
        if pauses or partitions:
            return False

        for flap, since_s in self._active(FlapBroker, at_s):
            in_cycle_s = since_s % (flap.away_s + flap.back_s)
            if in_cycle_s < flap.away_s:
                return False
        return True

    def stress_workers_by_node(self, at_s: float) -> list[int]:
        """Return the number of busy processes that faults run on each node."""
        workers = [0] * self.node_count
        for stress, _ in self._active(StressNode, at_s):
            for node in range(min(stress.nodes, self.node_count)):
                workers[node] += stress.workers
        return workers

    def frozen_kubelets(self, at_s: float) -> int:
        """Return the number of nodes, counted from the first, whose kubelet is frozen."""
        stresses = [stress for stress, _ in self._active(StressNode, at_s)]
        return max((stress.nodes for stress in stresses if stress.freeze_kubelet), default=0)

    def pods_wanted(self, at_s: float) -> int:
        """Return the Deployment's replicas. Churn lowers them in the first half of each period."""
        for churn, since_s in self._active(ChurnPods, at_s):
            half_periods = since_s // churn.half_period_s
            if half_periods % 2 == 0:
                return round(self.pod_count * churn.pods_low / churn.pods_high)
        return self.pod_count

    def rolling_update(self, at_s: float) -> RollingUpdate | None:
        return next((update for update, _ in self._active(RollingUpdate, at_s)), None)

    def _active(self, kind: type[FaultT], at_s: float) -> list[tuple[FaultT, float]]:
        """Return the active faults of this kind, each with the seconds since its injection."""
        active = []
        for fault, inject_s, heal_s in self.faults:
            if isinstance(fault, kind) and inject_s <= at_s < heal_s:
                active.append((fault, at_s - inject_s))
        return active


def arrivals_in_second(rate_per_s: float, at_s: int) -> int:
    """Return how many of an evenly paced stream arrive in one second: 2, 3, 2, 3 ... at 2.5/s."""
    return int((at_s + 1) * rate_per_s) - int(at_s * rate_per_s)


def _refuse_unless_modelled(fault: Fault) -> None:
    if isinstance(fault, PauseBroker | FlapBroker | ChurnPods | RollingUpdate | StressNode):
        return
    if isinstance(fault, PartitionBroker) and fault.loss_ratio == 1:
        return

    if isinstance(fault, PartitionBroker):
        cause = (
            "the simulator can drop all packets to the broker (loss_ratio 1), "
            "but not a share of them"
        )
    else:
        cause = "the simulator has no model of it"
    advice = "run it on containers: " + Command("lab run EXPERIMENT")
    raise Refused(f"simulate the fault {fault.fault}", cause, advice)
