"""Holds the parameters of the chain's models. Timers are the lab's settings; costs have defaults here and are fitted in lab/sim/fit."""

import math
from dataclasses import dataclass

from lab.core.nodes import CAP_PERIOD_S
from lab.experiments.experiment import Shape

WAKEUP_CPU_SHARE, WAKEUP_CPU_SHARE_PINNED = 0.065, 0.032
"""This is the share of a full node's cap that kubelet and runtime get beyond their weights, because the scheduler favours processes that
wake up. Measured in floods with a cap period of 0.1 s. Pinned, it was 0.015 with 0.5 s and 0.008 with 1 s: about the inverse square
root."""


def system_share_factor(shape: Shape) -> float:
    """Return what kubelet and runtime get of a full node of this shape, as a multiple of `Costs.system_share`. Each of the two weighs 1."""
    extra = (WAKEUP_CPU_SHARE_PINNED if shape.pinned else WAKEUP_CPU_SHARE) * math.sqrt(CAP_PERIOD_S / shape.cap_period_s)
    return (2 / shape.pods_weight + extra) / (2 / Shape().pods_weight + WAKEUP_CPU_SHARE)


@dataclass(frozen=True, slots=True)
class Timers:
    """Holds the timers in seconds, as kind-config.yaml and manifests/workload/app.yaml set them.

    Args:
        lease_renew_s: a quarter of nodeLeaseDurationSeconds, which is 8.
        lease_timeout_s: time-out of a renewal; the kubelet uses nodeStatusUpdateFrequency for it.
        status_s: nodeStatusUpdateFrequency.
        status_timeout_s: time-out of all calls for a status. It is taken from runtimeRequestTimeout, which limits the calls to the runtime
            anyway.
        monitor_s: node-monitor-period.
        grace_s: node-monitor-grace-period, which is `shape.node_grace_period_s`; a node silent for longer is NotReady.
        toleration_s: tolerationSeconds of the pods, which is `kubernetes.toleration_s`; then they are evicted.
        cri_every_s: interval of the lab's probe of the runtime.
        cri_timeout_ms: its time-out.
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
    """Holds work in core seconds, shares, and latencies in milliseconds.

    The values are chosen to fit runs with 35 pods roughly. A calibration (calibration.json, `lab calibrate --sim`) replaces most of them
    and adds intervals. Values that cannot be seen in runs stay as chosen.

    Args:
        system_cores: runtime and kubelet of a node at rest.
        pod_cores: a pod at rest, without the log lines it writes and ships.
        starved_pod_cores: the same on a full node, where work is interrupted often, and calls time out and are repeated.
        line_written_s: the app writes one log line. It is too little to measure.
        line_shipped_s: the sidecar ships it.
        logger_cores: most CPU that a sidecar can use to ship: its limit, or without one its only thread.
        message_s: an agent sends or receives one gossip packet. 35 agents do not show it; lab/sim/constants.py also assumes 20 us.
        create_s: the runtime's work to create a pod's containers. It works on all pods of a node at the same time.
        stop_s: its work until the containers of a deleted pod get their stop signal.
        remove_s: its work from then until the containers are gone.
        start_s: a pod's own work until it runs.
        start_cores: most CPU that a pod can use for that.
        calibration_excess: a node's CPU use while its cap is measured, divided by its use at rest. It is higher because agents and loggers
            have just started.
        system_share: share of a full node's cap that kubelet and runtime get, with the default shape; see `system_share_factor`.
        lease_call_s: median duration of a lease renewal if the kubelet gets half of the CPU it needs.
        status_call_s: the same for the node's status, which takes several calls, some of them to the runtime.
        call_spread: log-normal spread of both.
        throttle_power: throttled share of scheduler periods = load ** throttle_power.
        read_ms, read_spread: median and log-normal spread of a read through an agent on a node that is not full.
        starved_read_ms, starved_read_spread: the same on a full node.
        page_ms, page_spread: a user's request on a node that is not full.
        starved_page_ms, starved_page_spread: the same on a full node.
        cri_ms, cri_spread: a call to the runtime at rest.
        starved_cri_ms, starved_cri_spread: the same on a full node.
        turn_ms, turn_spread: how long an agent on a full node waits for the CPU. The values give as many false positives as in real runs.
        write_ms, write_spread: a write to Consul's leader at rest. The leader's loop needs one for each change.
        server_read_ms, server_read_spread: a consistent read at the servers.
        raft_writes_per_s: most writes that raft commits per second. It is assumed to be a quarter of the 3,780/s that HashiCorp measured on
            three servers of 8 cores (consul bench/results-0.7.1.md), as the lab's servers share 0.4 core; the figure of Target's servers is
            not known.
        core_cores: CPU use of the core node at rest: Kafka, Consul's servers, Vault, balancer. Source: runs of 35 pods on containers.
        watch_answer_s: the core node's work to answer one blocking query. Source: two runs of 25 pods, in which the first answers to 200
            and to 400 queries took 3 to 4 ms of its CPU each.
        login_ms: Vault's own work in a login. It is an estimate for a fast hash and a token.
        line_bytes: one log line. Source: images/workload/app.py LINE_BYTES.
        lines_per_request: Source: images/workload/app.py LINES_PER_REQUEST.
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
