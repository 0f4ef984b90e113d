"""Measures a calibration on pods that run under their steady load. The caller keeps them running, and stores the result."""

from dataclasses import dataclass, field
from statistics import median

from lab.checkers.headroom import CORE_THROTTLED_SHARE_MAX
from lab.checkers.trust import SYSTEM_CPU_SHARE_MAX
from lab.core.progress import Progress
from lab.core.protocols import LoadGenerator
from lab.experiments.experiment import Experiment
from lab.platform.cluster import ManagedCluster
from lab.sizing import check, corrections
from lab.sizing.calibration import Calibration, WorkloadUse
from lab.sizing.caps import CORE_CAP_STEP, CORE_MULTIPLE, SizingMissed
from lab.sizing.corrections import reference
from lab.sizing.fit import Fit
from lab.sizing.line_cost import SidecarTotals, measure_line_cpu_s
from lab.sizing.measure import WARM_UP_WINDOWS_MAX, WINDOW_S, CpuUse, Wait, is_level, mean_use, measure_window

STARVATION_STEPS = ((corrections.HOUSEKEEPING, 2.0), (corrections.HOUSEKEEPING, 1.0), (corrections.CAP_PERIOD, 1.0))
"""These are tried in order while kubelet and runtime keep too much CPU on a full node. More frequent housekeeping gives the kubelet the
periodic work of a node with more pods. The kernel favours the kubelet once in each period, and allows periods of at most 1 s."""
HOUSEKEEPING_USE_FACTOR = 1.35
"""Housekeeping every second instead of every two raises the use of an app node by about this factor."""
KUBELET_START_S = 8.0
"""A kubelet answers its health check before it has set up the pods' cgroup, and gets this long for that."""
CORE_CAP_TRIES = 5
"""The last try gives the core node six times its use."""
STEADY_WINDOWS_MAX = 7
"""A shared machine can change its speed by half within a minute. If the use is not level, the median of this many windows counts."""


@dataclass(slots=True)
class Calibrator:
    """Measures one machine.

    Args:
        cluster: the nodes, with their weights and pinning, and without caps.
        experiment: describes the running pods.
        progress: shows the steps.
        wait: waits, and raises if the calibration must stop.
    """

    cluster: ManagedCluster
    experiment: Experiment
    host_cores: int
    progress: Progress
    wait: Wait
    _shape_values: dict[str, float] = field(default_factory=dict)
    _windows: list[CpuUse] = field(default_factory=list)
    """These windows were measured since the last restart of the kubelets, without the first one."""

    def measure_machine(self, load: LoadGenerator) -> Calibration:
        """Return the calibration with the workload of `cascade`.

        Raises:
            Aborted: the core node stays throttled, or the burst of lines was not shipped.
        """
        share = self._starve_kubelets()
        steady_from = SidecarTotals.read(self.cluster)
        use = self._measure_steady_use()
        with self.progress.step("Measuring what a log line costs the sidecar") as step:
            line_cpu_s = measure_line_cpu_s(self.cluster, load, self.wait, steady_from)
            around = mean_use([self._windows[-1], measure_window(self.cluster, self.wait)])
            line_cpu_s *= use.app_cores / around.app_cores  # This gives the cost at the machine's median speed, like the use.
            step.set_detail(f"{1e6 * line_cpu_s:.0f} microseconds of CPU")
        return Calibration(use=use, shape_values=self._shape_values, system_cpu_share=share, line_cpu_s=line_cpu_s)

    def measure_workload(self) -> WorkloadUse:
        """Return the nodes' use under another workload.

        Raises:
            SizingMissed: the core node stays throttled.
        """
        self._warm_up()
        return self._measure_steady_use()

    def _warm_up(self) -> CpuUse:
        """Return the use once it is level. For a minute after the start of pods or kubelets, it can be half too high."""
        with self.progress.step("Waiting for the nodes' CPU use to settle", WARM_UP_WINDOWS_MAX * WINDOW_S) as step:
            windows = [measure_window(self.cluster, self.wait) for _ in range(2)]
            while not is_level(*windows[-2:]) and len(windows) < WARM_UP_WINDOWS_MAX:
                windows.append(measure_window(self.cluster, self.wait))
            self._windows, use = windows[1:], mean_use(windows[-2:])
            step.set_detail(f"{use.app_cores:.3f} cores on an app node")
        return use

    def _starve_kubelets(self) -> float:
        """Take `STARVATION_STEPS` as far as needed, and return the share of their normal CPU that kubelet and runtime then keep.

        Only a machine whose caps can grow gets more than the first step. Otherwise more housekeeping would take the nodes' spare CPU.
        """
        use = self._warm_up()
        share = self._measure_share(use)
        for path, value in STARVATION_STEPS:
            growth = HOUSEKEEPING_USE_FACTOR if path == corrections.HOUSEKEEPING else 1.0
            has_room = self._fit(use).largest_multiple(self.experiment.workload.pods) >= growth * reference().shape.cap_multiple
            if share <= SYSTEM_CPU_SHARE_MAX or (self._shape_values and not has_room):
                break
            self._shape_values[path] = value
            if path == corrections.HOUSEKEEPING:
                self._restart_kubelets(value)
                use = self._warm_up()
            share = self._measure_share(use)
        return share

    def _measure_share(self, use: CpuUse) -> float:
        settings = "".join(f", with {path}={value:g}" for path, value in self._shape_values.items())
        with self.progress.step(f"Measuring the CPU that kubelet and runtime keep on a full node{settings}") as step:
            cap_cores = round(self._fit(use).multiple(self.experiment.workload.pods) * use.app_cores, 4)
            period_s = self._shape_values.get(corrections.CAP_PERIOD, self.experiment.shape.cap_period_s)
            self.cluster.cap(dict.fromkeys(self.cluster.app_nodes, cap_cores), period_s)
            share = check.measure_system_cpu_share(self.cluster, self.wait, use.system_cores)
            step.set_detail(f"{share:.0%} of their normal use")
        return share

    def _restart_kubelets(self, housekeeping_s: float) -> None:
        """Restart the kubelets with this interval, and restore the nodes' weights and pinning.

        A starting kubelet gives the pods' cgroup all cores and its own CPU weight. On a pinned node with cgroup v1 that fails, and the
        kubelet retries each minute, so it would reset the weight in a later run.
        """
        with self.progress.step(f"Restarting the kubelets with housekeeping every {housekeeping_s:g} s"):
            self.cluster.remove_cpu_limits()
            self.cluster.set_housekeeping(housekeeping_s)
            self.wait(KUBELET_START_S)
            self.cluster.set_cpu_weights(self.experiment.shape.pods_weight)
            self.cluster.pin_app_nodes()

    def _measure_steady_use(self) -> WorkloadUse:
        """Return the median use, and the multiple of its use that the core node needs."""
        with self.progress.step("Measuring the nodes' steady use, and the cap that the core node needs") as step:
            core_multiple = self._find_core_multiple()
            while not is_level(self._windows[-3], self._windows[-1]) and len(self._windows) < STEADY_WINDOWS_MAX:
                self._windows.append(measure_window(self.cluster, self.wait))
            use = CpuUse(*(median(getattr(window, name) for window in self._windows) for name in CpuUse.__slots__))
            step.set_detail(f"{use.app_cores:.3f} cores on an app node, {use.core_cores:.3f} on the core node")
        return self._as_workload_use(use, core_multiple)

    def _find_core_multiple(self) -> float:
        """Raise the cap of the core node until it is rarely throttled, and remove the cap again."""
        for multiple in (CORE_MULTIPLE * CORE_CAP_STEP**attempt for attempt in range(CORE_CAP_TRIES)):
            self.cluster.cap({self.cluster.core: min(self.host_cores, round(multiple * self._windows[-1].core_cores, 3))})
            measured = [measure_window(self.cluster, self.wait) for _ in range(2)]
            self._windows += measured
            if (use := mean_use(measured)).core_throttled_share < CORE_THROTTLED_SHARE_MAX:
                self.cluster.cap({self.cluster.core: 0.0})
                return multiple
        raise SizingMissed(
            "calibrate this machine",
            f"with {multiple:.1f} times its use, the core node was still throttled in {use.core_throttled_share:.0%} of its periods",
            "stop other work on this machine, then: lab calibrate",
        )

    def _fit(self, use: CpuUse) -> Fit:
        return Fit(reference(), self._as_workload_use(use, CORE_MULTIPLE), self.host_cores)

    def _as_workload_use(self, use: CpuUse, core_multiple: float) -> WorkloadUse:
        cores = {name: round(getattr(use, name), 4) for name in ("app_cores", "system_cores", "core_cores")}
        return WorkloadUse(pods=self.experiment.workload.pods, core_multiple=core_multiple, **cores)
