"""Says what a run's short timers and its time-lapse do to the lead of an alert."""

from lab.core.formatting import long_duration
from lab.history.history import History

DEFAULT_GRACE_PERIOD_S = 50
"""Kubernetes has waited this long for a heartbeat since version 1.32."""
DEFAULT_TOLERATION_S = 300


def lead_notes(history: History) -> list[str]:
    """Return a short paragraph for each way in which the run is faster than a real incident."""
    experiment = history.experiment
    notes = []

    # An existing cluster, which has a context, keeps its own grace period.
    grace_period_s = experiment.shape.node_grace_period_s
    if grace_period_s < DEFAULT_GRACE_PERIOD_S and "context" not in history.header.get("host", {}):
        added_s = DEFAULT_GRACE_PERIOD_S - grace_period_s
        notes.append(
            f"Short timer: a node is NotReady after {grace_period_s:g} s without a heartbeat. With "
            f"Kubernetes' {DEFAULT_GRACE_PERIOD_S} s, an alert on the cause leads by {added_s:g} s "
            "more, and an alert on NotReady gains nothing."
        )

    toleration_s = experiment.kubernetes.toleration_s
    if experiment.kubernetes.evict_pods and toleration_s < DEFAULT_TOLERATION_S:
        added_s = DEFAULT_TOLERATION_S - toleration_s
        notes.append(
            f"Short timer: pods are evicted {toleration_s:g} s after NotReady. With Kubernetes' "
            f"{DEFAULT_TOLERATION_S} s, every alert has {added_s:g} s more to be in time, so a "
            "late or pending one may be enough."
        )

    backlog_s = experiment.workload.backlog_s
    if backlog_s > experiment.outage_s:
        notes.append(
            f"Time-lapse: {long_duration(experiment.outage_s)} without Kafka stand for "
            f"{long_duration(backlog_s)}. In real time, an alert on the outage leads by "
            f"{long_duration(backlog_s - experiment.outage_s)} more. Here the apps also write "
            "faster meanwhile, which an alert on their CPU may see."
        )
    return notes
