"""Models the cgroups and the sidecars of a machine with kind nodes."""

import base64
import math
import struct
from collections import defaultdict

import numpy as np

from lab.platform.weights import CPU_WEIGHTS
from tests.support.fake_engine import FakeAgent, FakeDocker
from tests.support.fakes import FakeClock

APP, CORE = "cascade-lab-worker2", "cascade-lab-worker"
ROOMY = 4
"""With this many cores, all caps of `cascade` fit."""
LINES_PER_POD_S = 60


class Machine(FakeDocker):
    """Models an engine with systemd's driver: an update rounds the cap up to 0.01 core, and undoes a pinning that it does not know of.

    The pods' use is multiplied by `load(seconds since the start)`. The core node is throttled unless its cap is `core_bursts` times its
    use. A line costs the sidecar `line_cpu_s`, and the model is also the load generator that writes a burst of them.
    """

    leader_multiple, core_cores = 1.5, 0.2

    def __init__(self, speed=1, load=lambda _: 1.0, core_bursts=2, cores=2, work_speed=None):
        super().__init__("cascade-lab")
        self.cores, self.line_cpu_s = cores, 150e-6 / (work_speed or speed)
        self.written = self.shipped = self.sidecar_cpu_s = self.calibrations = self.extra_runs = 0
        self.speed, self.load, self.core_bursts, self.pods, self.housekeeping_s = (
            speed,
            load,
            core_bursts,
            10,
            10,
        )
        self.limits, self.pinned, self.lines, self.details = {}, {}, [], []
        self.clock = FakeClock()
        self.started_s = self.clock.now_s()
        self.has_pods_weight, self.had_weight_in_burst = False, None
        self.grace_s, self.free_kib = 20, 90_000_000
        self.counters = defaultdict(lambda: np.zeros(4))
        self.node_agent = FakeAgent(
            cpu=self._cpu,
            cpu_settings=self._settings,
            cpu_weights=dict.fromkeys(CPU_WEIGHTS, 100),
            write_cap=lambda node, cap_cores, period_s, group: self.limits.update(
                {group or node[3:]: (cap_cores, period_s)}
            ),
            consul_cgroups={f"consul-{number}": f"pod{number}" for number in range(3)},
            cgroup_cpu=self._consul_cpu,
            pin=lambda node, number, count: self.pinned.update({node[3:]: number is not None}),
            run=self._run,
            counters=self._tallies,
        )

    def info(self):
        return super().info() | {"NCPU": self.cores}

    @property
    def elapsed_s(self):
        return self.clock.now_s() - self.started_s

    def cap(self, name, cores, period_s=0.1):
        self.limits[name] = (math.ceil(cores * 100) / 100, period_s)
        self.pinned[name] = self.cpus.get(name) == "0"

    def demand(self):
        """Return the cores that the system services and the pods of an app node want now."""
        return (
            0.03 + 0.06 / self.housekeeping_s
        ) / self.speed, 0.084 * self.pods / 10 / self.speed * self.load(self.elapsed_s)

    def wait(self, seconds):
        for _ in range(round(seconds)):
            system, pods = self.demand()
            cap_cores, _ = self.limits.get(APP, (0, 0.1))
            self.counters["app"] += [
                min(system + pods, cap_cores or 2),
                min(pods, (cap_cores or 2) - system),
                2,
                0,
            ]
            core = self.core_cores / self.speed * self.pods / 10
            self.counters["core"] += [
                core,
                core,
                10,
                5 * (0 < self.limits.get(CORE, (0,))[0] < self.core_bursts * core),
            ]
            self.written += LINES_PER_POD_S * self.pods
            lines = min(self.written - self.shipped, round(1 / self.line_cpu_s))
            self.shipped, self.sidecar_cpu_s = (
                self.shipped + lines,
                self.sidecar_cpu_s + 0.002 * self.pods + lines * self.line_cpu_s,
            )
            self.clock.sleep(1)

    def start_backlog(self, lines, _duration_s, _nodes=None):
        self.calibrations, self.had_weight_in_burst = self.calibrations + 1, self.has_pods_weight
        self.written += lines

    def stop_backlog(self):
        pass

    def _tallies(self):
        totals = (
            self.written,
            200 * self.written,
            self.shipped,
            200 * self.shipped,
            1e6 * self.sidecar_cpu_s,
            0,
            0,
            0,
        )
        tally = base64.b64encode(
            struct.pack("<8Q", *(round(total / self.pods) for total in totals))
        ).decode()
        return {f"app-{number}": tally for number in range(self.pods)}

    def _run(self, argv, **_):
        self.has_pods_weight |= "CPUWeight=" in argv[-1]
        if argv[-1].startswith("df "):
            return [
                0,
                f"Filesystem 1024-blocks Used Available Capacity Mounted on\n/dev/vda 99000000 9000000 {self.free_kib} 9% /var",
            ]
        flags = [
            "--node-eviction-rate=5",
            "--unhealthy-zone-threshold=1",
            "--large-cluster-size-threshold=0",
        ]
        flags.append(f"--node-monitor-grace-period={self.grace_s}s")
        return [0, "\0".join(["kube-controller-manager", *flags]) if "cmdline" in argv[-1] else ""]

    def _settings(self, node, group):
        cap_cores, period_s = self.limits.get(group or node[3:], (0, 0.1))
        return {
            "cap_cores": cap_cores,
            "period_s": period_s,
            "cpus": [0] if self.pinned.get(node[3:]) else [0, 1],
            "machine_cpus": [0, 1],
        }

    def _consul_cpu(self, node, group):
        multiple = self.leader_multiple if group == "pod0" else (3 - self.leader_multiple) / 2
        return {
            "used_s": multiple * float(self.counters["core"][0]) / 10,
            "periods": 0,
            "throttled_periods": 0,
        }

    def _cpu(self, node):
        used_s, pods_s, periods, throttled = map(
            float, self.counters["core" if node[3:] == CORE else "app"]
        )
        return {
            "used_s": used_s,
            "periods": int(periods),
            "throttled_periods": int(throttled),
            "pods_used_s": pods_s,
        }
