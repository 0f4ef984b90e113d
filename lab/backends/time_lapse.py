"""Checks a time-lapse before the run: whether it fits the disk, and what it cannot show.

In a *time-lapse*, Kafka is paused only briefly, and the pods meanwhile write the logs of a much
longer outage (`workload.backlog_s`). The backlog is as large as a real one, but its lines are
younger, so a shipper may keep lines that it would lose in real time.
"""

import math
from collections.abc import Iterator

from lab.backends.own_shipper import OwnShipper
from lab.core.errors import Refused
from lab.core.formatting import long_duration, number
from lab.experiments.experiment import Experiment
from lab.experiments.time_lapse import LINE_BYTES, TimeLapse
from lab.logs.table import LINE_AGE_S_BY_CONFIG, OWN_SHIPPER, Shipper

DISK_SHARE_MAX = 0.8
"""The backlog may take this share of the free disk. The rest is for the lines' envelopes, and for
the run itself."""

UNCOMPRESSED_LOG_BYTES = 2 * 10 * 2**20
"""The kubelet rotates a container's log at 10 MiB, and compresses all files but the last two."""


def disk_bytes(experiment: Experiment) -> int:
    """Return the disk space that the backlog of a time-lapse needs, or 0 for any other run."""
    time_lapse = experiment.time_lapse
    if not time_lapse:
        return 0

    # A line is stored in its pod, and for each shipper in that shipper's queue and in Kafka.
    copies = 1 + 2 * len(experiment.workload.shippers)
    return time_lapse.lines * LINE_BYTES * copies


def require_disk(experiment: Experiment, free_bytes: float) -> None:
    """Check that the backlog fits the nodes' disk.

    Raises:
        Refused: the backlog is too large. The advice names one that fits.
    """
    time_lapse = experiment.time_lapse
    needed_bytes = disk_bytes(experiment)
    if time_lapse is None or needed_bytes <= DISK_SHARE_MAX * free_bytes:
        return

    # A shorter backlog saves lines only on the flooded nodes.
    backlog_s = time_lapse.backlog_s
    excess_lines = time_lapse.lines * (1 - DISK_SHARE_MAX * free_bytes / needed_bytes)
    excess_s = excess_lines / (time_lapse.lines_per_s * time_lapse.nodes_share)
    fitting_backlog_s = max(0, math.floor(backlog_s - excess_s))
    raise Refused(
        f"write the logs of {long_duration(backlog_s)}",
        f"they need {number(needed_bytes, 'B')} in the pods, the shippers' queues and Kafka, "
        f"but {number(free_bytes, 'B')} of disk are free",
        f"free disk space, or add --set workload.backlog_s={fitting_backlog_s}",
    )


def real_time_differences(experiment: Experiment, own_shipper: OwnShipper | None) -> list[str]:
    """Return a sentence for each way in which a real outage could lose more lines than this run."""
    time_lapse = experiment.time_lapse
    if time_lapse is None:
        return []

    sentences: list[str] = []
    for shipper in experiment.workload.shippers:
        sentences += _differences_of(shipper, own_shipper, time_lapse, experiment.workload.pods)
    return sentences


def _differences_of(
    shipper: Shipper, own_shipper: OwnShipper | None, time_lapse: TimeLapse, pods: int
) -> Iterator[str]:
    name = "your shipper" if shipper.name == OWN_SHIPPER else shipper.name
    backlog_s = time_lapse.backlog_s

    if shipper.name == OWN_SHIPPER:
        age_s_max = own_shipper.line_age_s_max if own_shipper else None
    else:
        age_s_max = LINE_AGE_S_BY_CONFIG.get(shipper.config, math.inf)

    if age_s_max is None:
        yield (
            f"the lab does not know whether {name} drops lines by their age, "
            "which a time-lapse cannot show"
        )
    elif age_s_max < backlog_s:
        yield (
            f"{name} gives a line up after {age_s_max:g} s, so a real outage of "
            f"{long_duration(backlog_s)} can lose more lines, and leave fewer to send, "
            "than this time-lapse"
        )

    reads_kubelets_files = shipper.per_node and not shipper.service
    if reads_kubelets_files:
        pod_bytes_per_s = time_lapse.lines_per_s * LINE_BYTES / pods
        readable_s = UNCOMPRESSED_LOG_BYTES / pod_bytes_per_s
        if readable_s < backlog_s:
            yield (
                f"the kubelet keeps only {long_duration(readable_s)} of a pod's log readable for "
                f"{name}, and rotates the lines of a time-lapse at other moments than those of a "
                "real outage"
            )
