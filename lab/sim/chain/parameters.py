"""Holds the parameters of the simulated cluster.

`Timers` are settings of the lab's cluster. `Costs` say how much CPU or time things take, and are
fitted to runs on containers (lab/sim/fit). Both are written into each simulated history.

A node is *full* while it needs more CPU than its limit, the *cap*. An experiment's *shape* says how
nodes are limited and share their CPU. A pod has an app, a *logger* and a Consul *agent*.
"""

import math
from dataclasses import dataclass

from lab.core.nodes import CAP_PERIOD_S
from lab.experiments.model import Shape

WAKEUP_CPU_SHARE = 0.065
"""Kubelet and runtime get this share of a full node's cap beyond their weights, because the
scheduler favours processes that wake up. It was measured in floods with a cap period of 0.1 s."""
WAKEUP_CPU_SHARE_PINNED = 0.032
"""This is the share on a node that is pinned to a core. It was 0.015 with a period of 0.5 s and
0.008 with 1 s, so it falls with about the square root of the period."""
SYSTEM_WEIGHT = 2
"""Kubelet and runtime each have a CPU weight of 1."""


def system_share_factor(shape: Shape) -> float:
    """Return what kubelet and runtime get of a full node, relative to the default shape.

    Their share has two parts: their CPU weight against that of all pods, and the scheduler's bonus
    for waking up. With a `pods_weight` of 200 and a cap period of 0.1 s, it is 2 / 200 + 0.065.
    """
    wakeup_share = WAKEUP_CPU_SHARE_PINNED if shape.pinned else WAKEUP_CPU_SHARE
    wakeup_share *= math.sqrt(CAP_PERIOD_S / shape.cap_period_s)

    share = SYSTEM_WEIGHT / shape.pods_weight + wakeup_share
    default_share = SYSTEM_WEIGHT / Shape().pods_weight + WAKEUP_CPU_SHARE
    return share / default_share


@dataclass(frozen=True, slots=True)
class Timers:
    """Holds Kubernetes' timers, as kind-config.yaml and manifests/workload/app.yaml set them."""

    lease_renew_s: float = 2.0  # A quarter of nodeLeaseDurationSeconds
    lease_timeout_s: float = 4.0  # A renewal times out after nodeStatusUpdateFrequency.
    status_s: float = 4.0  # nodeStatusUpdateFrequency
    status_timeout_s: float = 120.0  # runtimeRequestTimeout, taken for all calls of one status
    monitor_s: float = 2.0  # node-monitor-period
    grace_s: float = 12.0  # A node that is silent for longer becomes NotReady.
    toleration_s: float = 10.0  # After this time, a NotReady node's pods are evicted.

    # The lab's probe of the container runtime
    cri_every_s: int = 4
    cri_timeout_ms: float = 10_000.0


@dataclass(frozen=True, slots=True)
class Costs:
    """Holds how much CPU and time things take.

    The defaults roughly fit runs with 35 pods. A calibration (calibration.json, or that of
    `lab calibrate --sim`) replaces all that runs can show.

    *Work* is in core seconds: 0.5 takes half a second on a whole core, and 5 s on a tenth of one.
    A latency is log-normal, with a median in ms and a *spread*, the standard deviation of its
    logarithm. With 4 ms and a spread of 0.85, two thirds of the values are between 1.7 and 9.4 ms.
    The prefix `starved_` means "on a full node".
    """

    # The CPU at rest, without the work on log lines
    system_cores: float = 0.02  # A node's runtime and kubelet
    pod_cores: float = 0.0058
    starved_pod_cores: float = 0.008  # Work is interrupted, and calls are repeated.

    # The work on logs and gossip
    line_written_s: float = 2.5e-6  # The app's work on a line, which is too little to measure
    line_shipped_s: float = 180e-6  # The logger's work on it
    logger_cores: float = 1.0  # The most that a logger can use: its limit, or its only thread
    message_s: float = 20e-6  # An agent's work on a packet; assumed, as 35 agents do not show it

    # The work in a pod's life
    create_s: float = 0.5  # The runtime creates the containers.
    stop_s: float = 0.06  # It sends the stop signal to those of a deleted pod.
    remove_s: float = 0.4  # It removes them.
    start_s: float = 0.3  # The pod itself gets ready.
    start_cores: float = 0.25  # It can use this much CPU for that.

    calibration_excess: float = 1.3
    """A node uses this many times its CPU at rest while the lab measures it to set its cap, because
    agents and loggers have just started."""
    system_share: float = 0.05
    """Kubelet and runtime get this share of a full node's cap; see `system_share_factor`."""

    # The median time of a kubelet's calls, if it gets half the CPU that it needs (kubelet.py)
    lease_call_s: float = 2.0
    status_call_s: float = 10.0  # A status also takes calls to the runtime.
    call_spread: float = 1.0

    throttle_power: float = 2.5
    """The throttled share of a node's scheduler periods is its load to this power."""

    # A read through a pod's agent
    read_ms: float = 4.0
    read_spread: float = 0.85
    starved_read_ms: float = 500.0
    starved_read_spread: float = 1.28

    # A user's request
    page_ms: float = 35.0
    page_spread: float = 0.5
    starved_page_ms: float = 140.0
    starved_page_spread: float = 1.0

    # A call to the container runtime
    cri_ms: float = 1.5
    cri_spread: float = 1.2
    starved_cri_ms: float = 320.0
    starved_cri_spread: float = 2.1

    # An agent's wait for the CPU on a full node. With these values, gossip wrongly marks as many
    # agents as failed as in real runs.
    turn_ms: float = 300.0
    turn_spread: float = 1.28

    # A write and a consistent read at Consul's idle servers
    write_ms: float = 6.5
    write_spread: float = 0.38
    server_read_ms: float = 2.9
    server_read_spread: float = 0.3

    raft_writes_per_s: float = 1000.0
    """Raft commits at most this many writes. The incident's figure is not known. This is a quarter
    of the 3,780 that HashiCorp measured on three servers of 8 cores (consul
    bench/results-0.7.1.md), since the lab's servers share 0.4 core."""
    core_cores: float = 0.16
    """The node of Kafka, Consul's servers, Vault and the balancer uses this much CPU at rest."""
    watch_answer_s: float = 3e-3
    """That node needs this work to answer a blocking query. In two runs with 25 pods, the first
    answers to 200 and to 400 queries took 3 to 4 ms each."""
    login_ms: float = 10.0
    """Vault's own part of a login takes this long, as estimated for a fast hash and a token."""

    # The app's logs (images/workload/app.py)
    line_bytes: int = 200
    lines_per_request: int = 20
