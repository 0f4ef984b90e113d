"""Computes after how long an outage Fluent Bit loses lines, although its disk buffer has room.

Fluent Bit drops a *chunk*, which is a batch of lines, after the chunk's last retry. It also has a
fixed number of tasks, and each chunk that waits for a retry holds one of them.
"""

import math
import re
from collections.abc import Iterator

from lab.deployments.formats.tree import Setting
from lab.deployments.image_versions import image_version
from lab.shippers.fixes.edits import LOKI_LIMIT, OutageLimit
from lab.shippers.fixes.rules.fluent_bit_pipeline import plugin_of
from lab.shippers.fixes.rules.fluent_bit_retries import (
    RETRIES_FIX,
    plan_retries,
    retries_of,
    schedule_of,
)
from lab.shippers.fixes.rules.fluent_bit_route import FluentBitRoute

BUSY_CONTAINERS = 40
"""The promised length of an outage is for a node on which this many containers write during each
flush interval."""
_TASKS_BEFORE_VERSION_4 = 2_048
_TASKS_SINCE_VERSION_4 = 16_384


def outage_limits(route: FluentBitRoute) -> tuple[OutageLimit, ...]:
    """Return what ends the outage that a buffer on disk can hold, apart from its size."""
    limits = [_task_limit(route), *_retry_limits(route)]
    if route.tested.outputs_of("loki"):
        limits.append(LOKI_LIMIT)
    return tuple(limits)


def _retry_limits(route: FluentBitRoute) -> Iterator[OutageLimit]:
    """Yield when each output's retries end, both today and after the fix "endless-retries"."""
    plan = plan_retries(route)
    for output in route.tested.outputs:
        plugin = plugin_of(output)
        if plugin == "kafka":  # Its client library does the retries.
            continue
        reason = f"the output `{plugin}` can reach its `retry_limit`, and drops the chunk"
        gets_more_retries = output in plan.retries

        if retries_of(output) < math.inf:
            today_s = schedule_of(route.whole.service).duration_s(retries_of(output))
            yield OutageLimit(today_s, reason, RETRIES_FIX if gets_more_retries else None)
        if gets_more_retries and plan.retries[output] < math.inf:
            yield OutageLimit(plan.schedule.duration_s(plan.retries[output]), reason)


def _task_limit(route: FluentBitRoute) -> OutageLimit:
    """Return when Fluent Bit's tasks run out.

    Each tag starts a chunk at each flush. With 40 tags and a flush every second, 2,048 tasks last
    for 51 s.
    """
    config = route.scope.config
    version = image_version(config.program, config.image)
    is_version_known = bool(version)
    is_new = is_version_known and version >= (4, 0, 0)
    tasks = _TASKS_SINCE_VERSION_4 if is_new else _TASKS_BEFORE_VERSION_4
    flush_s = route.whole.service["flush"].seconds(1)
    tags = sum(map(_count_tags, route.tested.inputs)) or 1

    reason = _task_limit_reason(tasks, tags, is_version_known=is_version_known)
    return OutageLimit(tasks * flush_s / tags, reason)


def _task_limit_reason(tasks: int, tags: int, *, is_version_known: bool) -> str:
    newer_limit = "" if is_version_known else f" ({_TASKS_SINCE_VERSION_4:,} since version 4.0)"
    load = f" on a node with {BUSY_CONTAINERS} busy containers" if tags >= BUSY_CONTAINERS else ""
    # Each retry that is due takes an open file, and containerd 2 allows 1,024 by default.
    return (
        f"Fluent Bit retries its maximum of {tasks:,} chunks{newer_limit}{load}, and all its "
        "outputs wait; with a limit of 1,024 open files, it can drop chunks sooner"
    )


def _count_tags(source: Setting) -> int:
    """Estimate an input's number of tags. A tag like `kube.*` or `<pod>` differs for each file."""
    has_tag_per_file = re.search(r"[*<]", source["tag"].text())
    return BUSY_CONTAINERS if has_tag_per_file else 1
