"""Runs `lab` on a stand-in for a faster CPU with systemd's cgroup driver: `python -m tests.cluster.fast_cpu run cascade`.

On a faster CPU the work and the caps shrink, but the kernel's time slices do not. A cap period that is shorter by the same factor has
the same effect on the scheduler. The lab does not see this: it sets and reads back its usual periods, so its own correction has to work.
The engine also rounds each cap up, as runc does with systemd, to what 0.01 core would be on the faster CPU.
"""

import math
from dataclasses import replace

from lab.adapters.docker import Docker
from lab.cli.main import main
from lab.core.nodes import CAP_PERIOD_S, Nodes

SPEED = 5
CAP_STEP_CORES = 0.01 * SPEED


def pretend():
    cap, write_cap, cpu_settings = Docker.cap, Nodes.write_cap, Nodes.cpu_settings

    def rounded_cap(self, container, cores, period_s=CAP_PERIOD_S):
        cap(self, container, math.ceil(cores / CAP_STEP_CORES) * CAP_STEP_CORES, period_s / SPEED)

    def scaled_settings(self, node):
        real = cpu_settings(self, node)
        return replace(real, period_s=round(real.period_s * SPEED, 4))

    Docker.cap, Nodes.cpu_settings = rounded_cap, scaled_settings
    Nodes.write_cap = lambda self, node, cap_cores, period_s: write_cap(self, node, cap_cores, period_s / SPEED)


if __name__ == "__main__":
    pretend()
    main()
