"""Dates the onset of a problem from the requests that show it.

A sample has the time of the probe's tick that collected it, which can be a whole time-out after the request began. A request counts from
the moment at which it passed its threshold or failed, whichever came first.
"""

import math
from collections.abc import Iterable

from lab.history.history import Sample

EPISODE_GAP_S_MAX = 5.0
"""Bad requests that are further apart belong to different episodes. Chosen: if one node in five is starved, two reads a second show it
every 2.5 s."""


def turned_bad_at_s(request: Sample, threshold_ms: float = math.inf) -> float:
    """Return when a request passed `threshold_ms`, or when it ended if that came first.

    Args:
        request: a slow or failed request. Its value is its duration in ms, or None if that is unknown.
        threshold_ms: the duration from which a request counts as slow.
    """
    if request.started_s is not None and request.ended_s is not None:
        return round(min(request.started_s + threshold_ms / 1000, request.ended_s), 4)
    if request.value is None:
        return request.at_s
    started_s = request.at_s
    if request.ended_s is not None:  # A request that took longer than its tick began in an earlier one.
        started_s = min(started_s, request.ended_s - request.value / 1000)
    return round(started_s + min(threshold_ms, request.value) / 1000, 4)


def episode_onset_s(bad_moments_s: Iterable[float], confirmed_s: float) -> float:
    """Return the first of the bad moments that lead up to `confirmed_s` without a gap of more than `EPISODE_GAP_S_MAX`."""
    onset_s = confirmed_s
    for at_s in sorted(bad_moments_s, reverse=True):
        if onset_s - EPISODE_GAP_S_MAX <= at_s < onset_s:
            onset_s = at_s
    return onset_s


def failures_onset_s(requests: Iterable[Sample], window_s: float, confirmed_s: float, threshold_ms: float = math.inf) -> float:
    """Return the onset of the failed or slow requests in the window that ends at `confirmed_s`, which must have one."""
    window = (request for request in requests if confirmed_s - window_s < request.at_s <= confirmed_s)
    moments_s = [turned_bad_at_s(request, threshold_ms) for request in window if request.value is None or request.value >= threshold_ms]
    return episode_onset_s(moments_s, max(moments_s))
