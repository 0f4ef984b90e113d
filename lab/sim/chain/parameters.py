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
"""This is the share with that period on a node that is pinned to a core. It was 0.015 with 0.5 s
and 0.008 with 1 s, so it falls with about the square root of the period."""
SYSTEM_WEIGHT = 2
"""Kubelet and runtime each have a CPU weight of 1."""


def system_share_factor(shape: Shape) -> float:
    """Return the factor by which a shape changes `Costs.system_share`. The default shape has 1.

    What kubelet and runtime get of a full node has two parts: their CPU weight against that of all
    pods, and the scheduler's bonus for waking up. Four times the cap period halves the bonus.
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

    The names are stored in calibrations and histories. In the groups on *work*, `_s` means core
    seconds: 0.5 takes half a second on a whole core, and 5 s on a tenth of one. The prefix
    `starved_` means "on a full node".

    A latency is log-normal, with a median in ms and a *spread*, the standard deviation of its
    logarithm. With 4 ms and a spread of 0.85, two thirds of the values are between 1.7 and 9.4 ms.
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

    # A node uses this many times its CPU at rest while the lab measures it to set its cap, because
    # agents and loggers have just started.
    calibration_excess: float = 1.3

    # The share of a full node's cap that kubelet and runtime get, in the default shape
    system_share: float = 0.05

    # The median time of a kubelet's calls, if it gets half the CPU that it needs (kubelet.py)
    lease_call_s: float = 2.0
    status_call_s: float = 10.0  # A status also takes calls to the runtime.
    call_spread: float = 1.0

    # The throttled share of a node's scheduler periods is its load to this power.
    throttle_power: float = 2.5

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

    # An agent's wait for its turn on the CPU of a full node. With these values, gossip wrongly
    # marks as many agents as failed as in real runs.
    turn_ms: float = 300.0
    turn_spread: float = 1.28

    # A write and a consistent read at Consul's idle servers
    write_ms: float = 6.5
    write_spread: float = 0.38
    server_read_ms: float = 2.9
    server_read_spread: float = 0.3

    # Raft's capacity is assumed to be a quarter of the 3,780 that HashiCorp measured on three
    # servers of 8 cores (consul bench/results-0.7.1.md), since the lab's servers share 0.4 core.
    raft_writes_per_s: float = 1000.0

    # The work on the *core node*, which runs Kafka, Consul's servers, Vault and the balancer
    core_cores: float = 0.16  # Its CPU at rest
    watch_answer_s: float = 3e-3  # An answer to a blocking query; 3 to 4 ms in runs with 25 pods

    # Vault's own part of a login, as estimated for a fast hash and a token
    login_ms: float = 10.0

    # The app's logs (images/workload/app.py)
    line_bytes: int = 200
    lines_per_request: int = 20
