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
    """Return what kubelet and runtime get of a full node, relative to the default shape."""
    wakeup_share = WAKEUP_CPU_SHARE_PINNED if shape.pinned else WAKEUP_CPU_SHARE
    wakeup_share *= math.sqrt(CAP_PERIOD_S / shape.cap_period_s)

    share = SYSTEM_WEIGHT / shape.pods_weight + wakeup_share
    default_share = SYSTEM_WEIGHT / Shape().pods_weight + WAKEUP_CPU_SHARE
    return share / default_share


@dataclass(frozen=True, slots=True)
class Timers:
    """Holds Kubernetes' timers, as kind-config.yaml and manifests/workload/app.yaml set them.

    Args:
        lease_renew_s: a quarter of nodeLeaseDurationSeconds, which is 8.
        lease_timeout_s: the time-out of a renewal, which is nodeStatusUpdateFrequency.
        status_s: nodeStatusUpdateFrequency.
        status_timeout_s: the time-out of all calls for one status. It is runtimeRequestTimeout,
            which limits the calls to the runtime anyway.
        monitor_s: node-monitor-period.
        grace_s: `shape.node_grace_period_s`. A node that is silent for longer becomes NotReady.
        toleration_s: `kubernetes.toleration_s`. After it, a NotReady node's pods are evicted.
        cri_every_s, cri_timeout_ms: the interval and time-out of the lab's probe of the runtime.
    """

    lease_renew_s: float = 2.0
    lease_timeout_s: float = 4.0
    status_s: float = 4.0
    status_timeout_s: float = 120.0
    monitor_s: float = 2.0
    grace_s: float = 12.0
    toleration_s: float = 10.0
    cri_every_s: int = 4
    cri_timeout_ms: float = 10_000.0


@dataclass(frozen=True, slots=True)
class Costs:
    """Holds how much CPU and time things take.

    Work is in core seconds. A latency is log-normal, with a median in ms and a *spread*, which is
    the standard deviation of its logarithm. The prefix `starved_` means "on a full node".

    The defaults roughly fit runs with 35 pods. A calibration (calibration.json, or that of
    `lab calibrate --sim`) replaces all that runs can show.

    Args:
        system_cores: the CPU of a node's runtime and kubelet at rest.
        pod_cores: the CPU of a pod at rest, without the log lines that it writes and ships.
        starved_pod_cores: the same on a full node, where work is interrupted and calls repeated.
        line_written_s: the app's work to write a log line, which is too little to measure.
        line_shipped_s: the logger's work to ship it.
        logger_cores: the most that a logger can use: its limit, or else its only thread.
        message_s: an agent's work for one gossip packet. 35 agents do not show it, so it is
            assumed, as in lab/sim/constants.py.
        create_s: the runtime's work to create a pod's containers.
        stop_s: its work until the containers of a deleted pod get their stop signal.
        remove_s: its work from then until the containers are gone.
        start_s, start_cores: a pod's own work until it runs, and the most CPU it can use for that.
        calibration_excess: a node's CPU use while its cap is measured, divided by its use at rest.
            It is above 1 because agents and loggers have just started.
        system_share: the share of a full node's cap that kubelet and runtime get with the default
            shape; see `system_share_factor`.
        lease_call_s: the median time of a renewal, if the kubelet gets half the CPU that it needs.
        status_call_s: the same for the node's status, which also takes calls to the runtime.
        call_spread: the spread of both.
        throttle_power: the throttled share of scheduler periods is load ** throttle_power.
        read_ms, read_spread: a read through a pod's agent.
        page_ms, page_spread: a user's request.
        cri_ms, cri_spread: a call to the runtime.
        turn_ms, turn_spread: how long an agent on a full node waits for the CPU. The values give
            as many false positives as real runs have.
        write_ms, write_spread: a write to Consul's leader at rest.
        server_read_ms, server_read_spread: a consistent read at Consul's servers.
        raft_writes_per_s: the most that raft commits. Target's figure is not known. This is a
            quarter of the 3,780 that HashiCorp measured on three servers of 8 cores (consul
            bench/results-0.7.1.md), since the lab's servers share 0.4 core.
        core_cores: the CPU of the core node at rest (Kafka, Consul's servers, Vault and the
            balancer), from runs with 35 pods.
        watch_answer_s: the core node's work to answer one blocking query. In two runs with 25
            pods, the first answers to 200 and to 400 queries took 3 to 4 ms each.
        login_ms: Vault's own part of a login, estimated for a fast hash and a token.
        line_bytes, lines_per_request: as in images/workload/app.py.
    """

    system_cores: float = 0.02
    pod_cores: float = 0.0058
    starved_pod_cores: float = 0.008
    line_written_s: float = 2.5e-6
    line_shipped_s: float = 180e-6
    logger_cores: float = 1.0
    message_s: float = 20e-6
    create_s: float = 0.5
    stop_s: float = 0.06
    remove_s: float = 0.4
    start_s: float = 0.3
    start_cores: float = 0.25
    calibration_excess: float = 1.3
    system_share: float = 0.05
    lease_call_s: float = 2.0
    status_call_s: float = 10.0
    call_spread: float = 1.0
    throttle_power: float = 2.5
    read_ms: float = 4.0
    read_spread: float = 0.85
    starved_read_ms: float = 500.0
    starved_read_spread: float = 1.28
    page_ms: float = 35.0
    page_spread: float = 0.5
    starved_page_ms: float = 140.0
    starved_page_spread: float = 1.0
    cri_ms: float = 1.5
    cri_spread: float = 1.2
    starved_cri_ms: float = 320.0
    starved_cri_spread: float = 2.1
    turn_ms: float = 300.0
    turn_spread: float = 1.28
    write_ms: float = 6.5
    write_spread: float = 0.38
    server_read_ms: float = 2.9
    server_read_spread: float = 0.3
    raft_writes_per_s: float = 1000.0
    core_cores: float = 0.16
    watch_answer_s: float = 3e-3
    login_ms: float = 10.0
    line_bytes: int = 200
    lines_per_request: int = 20
