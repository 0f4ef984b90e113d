"""Computes the timeline, the traffic and the faults of a simulated run from the experiment, before it starts."""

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
"""One request of the synthetic log burst makes the app write this many lines (loadtests/shared.py)."""


class Scenario:
    """Holds the timeline of the run in full seconds, and its size.

    Attributes:
        steady, outage, flood, recovery, end: when each phase starts, and when the run ends.
        pods: pods at the start, each with one agent.
        nodes: app nodes, each with as many pods as in the experiment.
        requests_per_s: users' pages, over all pods.
        burst_requests_per_s: requests of the flood, over all pods, each for `LINES_PER_BURST_REQUEST` lines.
        times: number of pods divided by the number in the experiment.
        time_lapse: the writing of the backlog, in seconds after the steady phase.
        faults: each with the seconds at which it is injected and healed.
    """

    def __init__(self, experiment: Experiment) -> None:
        """Plan the run in whole seconds. With `agents`, nodes and traffic grow with the pods, so each node has the same load as in the lab.

        Raises:
            Refused: the simulator has no model of a fault.
        """
        for fault in experiment.faults:
            if reason := _why_unsupported(fault):
                raise Refused(f"simulate the fault {fault.fault}", reason, "run it on containers: lab run EXPERIMENT")
        self.steady = STEADY_START_S
        self.outage = self.steady + round(experiment.steady_s)
        self.flood = self.outage + round(experiment.outage_s)
        self.recovery = self.flood + round(experiment.flood_s)
        self.end = self.recovery + round(experiment.recovery_s)
        workload = experiment.workload
        self.pods = experiment.agents or workload.pods
        self.times = self.pods / workload.pods
        self.nodes = max(1, round(APP_NODE_COUNT * self.times))
        self.requests_per_s = self.times * workload.requests_per_s
        self.burst_requests_per_s = self.times * workload.flood_lines_per_s / LINES_PER_BURST_REQUEST
        self.time_lapse = experiment.time_lapse
        self.faults = [(fault, self.outage + fault.inject_at_s, self.outage + fault.heal_at_s) for fault in experiment.faults]

    def phases(self) -> list[tuple[str, int, int]]:
        """Return the name, start and end of each phase that has a length."""
        bounds = [("steady", self.steady, self.outage), ("outage", self.outage, self.flood)]
        bounds += [("flood", self.flood, self.recovery), ("recovery", self.recovery, self.end)]
        return [bound for bound in bounds if bound[2] > bound[1] or bound[0] == "recovery"]

    def is_flooding(self, at_s: int) -> bool:
        """Return whether the synthetic log burst is on in the second that starts at `at_s`."""
        return self.burst_requests_per_s > 0 and self.flood <= at_s < self.recovery

    def backlog_lines(self, at_s: int) -> float:
        """Return the extra lines of the time-lapse that all pods write in the second that starts at `at_s`."""
        if (lapse := self.time_lapse) is None:
            return 0.0
        writing_s = min(at_s + 1 - self.outage, lapse.rest_at_s) - max(at_s - self.outage, lapse.begin_s)
        return max(0.0, writing_s) * self.times * lapse.extra_lines / (lapse.rest_at_s - lapse.begin_s)

    def is_broker_up(self, at_s: float) -> bool:
        """Return whether the broker answers."""
        return not any(_stops_broker(fault, at_s - begin_s) for fault, begin_s in self._active_faults(at_s))

    def stress_workers_by_node(self, at_s: float) -> list[int]:
        """Return the (N,) number of busy processes on each node, or an empty list if no fault adds any."""
        stresses = [fault for fault, _ in self._active_faults(at_s) if isinstance(fault, StressNode)]
        return [sum(fault.workers for fault in stresses if node < fault.nodes) for node in range(self.nodes)] if stresses else []

    def frozen_kubelets(self, at_s: float) -> int:
        """Return the number of nodes, counted from the first, whose kubelet is frozen."""
        return max(
            (fault.nodes for fault, _ in self._active_faults(at_s) if isinstance(fault, StressNode) and fault.freeze_kubelet), default=0
        )

    def pods_wanted(self, at_s: float) -> int:
        """Return the number of replicas that the Deployment asks for. Churn starts with the lower number."""
        for fault, begin_s in self._active_faults(at_s):
            if isinstance(fault, ChurnPods) and (at_s - begin_s) // fault.half_period_s % 2 == 0:
                return round(self.pods * fault.pods_low / fault.pods_high)
        return self.pods

    def rolling_update(self, at_s: float) -> RollingUpdate | None:
        """Return the rolling update that is active at that time, if any."""
        return next((fault for fault, _ in self._active_faults(at_s) if isinstance(fault, RollingUpdate)), None)

    def _active_faults(self, at_s: float) -> list[tuple[Fault, float]]:
        """Return the faults that act at that time, each with the second of its injection."""
        return [(fault, begin_s) for fault, begin_s, end_s in self.faults if begin_s <= at_s < end_s]


def arrivals_in_second(rate_per_s: float, at_s: int) -> int:
    """Return the number of arrivals in the second that starts at `at_s`, for a steady stream of `rate_per_s`."""
    return int((at_s + 1) * rate_per_s) - int(at_s * rate_per_s)


def _why_unsupported(fault: Fault) -> str | None:
    """Return why the fault cannot be simulated, or None if it can."""
    if isinstance(fault, PauseBroker | FlapBroker | ChurnPods | RollingUpdate | StressNode):
        return None
    if isinstance(fault, PartitionBroker):
        return None if fault.loss_ratio == 1 else "the simulator can drop all packets to the broker (loss_ratio 1), but not a share of them"
    return "the simulator has no model of it"


def _stops_broker(fault: Fault, since_s: float) -> bool:
    if isinstance(fault, FlapBroker):
        return since_s % (fault.away_s + fault.back_s) < fault.away_s
    return isinstance(fault, PauseBroker | PartitionBroker)
