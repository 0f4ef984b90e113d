"""Checks a time-lapse before the run: whether its backlog fits the disk, and how a real outage of that length would differ."""

import math
from collections.abc import Iterator

from lab.core.errors import Refused
from lab.core.formatting import long_duration, number
from lab.core.paths import resolve_in_project
from lab.experiments.experiment import Experiment
from lab.experiments.time_lapse import LINE_BYTES
from lab.logs.deployment import Deployment
from lab.logs.inputs.config import inspect_config
from lab.logs.table import OWN_SHIPPER, STOCK_SHIPPERS, Shipper

DISK_SHARE_MAX = 0.8
"""The backlog may take this share of the free disk. The rest is for the envelopes of the lines, and for the run itself."""
UNCOMPRESSED_LOG_BYTES = 2 * 10 * 2**20
"""The kubelet rotates a container's log at 10 MiB, and compresses all files but the last two."""


def disk_bytes(experiment: Experiment) -> int:
    """Return the disk space that the backlog needs: in the pods, and for each shipper in its queue and in Kafka."""
    lapse = experiment.time_lapse
    return lapse.lines * LINE_BYTES * (1 + 2 * len(experiment.workload.shippers)) if lapse else 0


def require_disk(experiment: Experiment, free_bytes: float) -> None:
    """Check that the backlog fits the nodes' disk.

    Raises:
        Refused: it does not.
    """
    if (needed := disk_bytes(experiment)) > DISK_SHARE_MAX * free_bytes:
        backlog_s = experiment.workload.backlog_s
        raise Refused(
            f"write the logs of {long_duration(backlog_s)}",
            f"they need {number(needed, 'B')} in the pods, the shippers' queues and Kafka, but {number(free_bytes, 'B')} of disk are free",
            f"free disk space, or add --set workload.backlog_s={math.floor(backlog_s * DISK_SHARE_MAX * free_bytes / needed)}",
        )


def real_time_differences(experiment: Experiment, deployment: Deployment | None) -> list[str]:
    """Return a sentence for each way in which the shippers would lose lines in a real outage that they may keep in the time-lapse."""
    return [sentence for shipper in experiment.workload.shippers for sentence in _differences(experiment, shipper, deployment)]


def _differences(experiment: Experiment, shipper: Shipper, deployment: Deployment | None) -> Iterator[str]:
    if (lapse := experiment.time_lapse) is None:
        return
    name = "your shipper" if shipper.name == OWN_SHIPPER else shipper.name
    age_s = deployment.line_age_s_max if shipper.deployed and deployment else _line_age_s_max(shipper)
    if age_s is None:
        yield f"the lab does not know whether {name} drops lines by their age, which a time-lapse cannot show"
    elif age_s < lapse.backlog_s:
        yield (
            f"{name} gives a line up after {age_s:g} s, so a real outage of {long_duration(lapse.backlog_s)} can lose more lines, "
            "and leave fewer to send, than this time-lapse"
        )
    pod_bytes_per_s = lapse.lines_per_s * LINE_BYTES / experiment.workload.pods
    if shipper.per_node and not shipper.service and (kept_s := UNCOMPRESSED_LOG_BYTES / pod_bytes_per_s) < lapse.backlog_s:
        yield (
            f"the kubelet keeps only {long_duration(kept_s)} of a pod's log readable for {name}, "
            "and rotates the lines of a time-lapse at other moments than those of a real outage"
        )


def _line_age_s_max(shipper: Shipper) -> float | None:
    """Return the age at which the shipper drops a line, or None if the lab cannot read that from its config."""
    program = next((stock.name for stock in STOCK_SHIPPERS if stock.config and stock.image == shipper.image), None)
    if not (program and shipper.config):
        return None if shipper.name == OWN_SHIPPER else math.inf  # The lab's own sidecar and its rsyslog retry for ever.
    variables = dict.fromkeys(("KAFKA", "KAFKA_TOPIC", "POD_NAME", "NODE_NAME"), "lab") | {"LOG_FILE": "/app.log", "STATE_DIR": "/state"}
    try:
        return inspect_config(resolve_in_project(shipper.config), program, variables).settings.line_age_s_max
    except Refused:  # A user's own command may supply what the config lacks.
        return None
