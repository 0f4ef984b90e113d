"""Dates the onset of a problem from the slow or failed (*bad*) requests that show it.

A sample has the time of the *tick*, the call of the probe that collected it. That can be a whole
time-out after the request began, and could put an effect before its cause. So a request *turns bad*
at the moment at which it passes its threshold or fails, whichever comes first.
"""

import math
from collections.abc import Iterable

from lab.history.history import Sample

EPISODE_GAP_S_MAX = 5.0
"""Bad requests that are further apart belong to different episodes. Chosen: the probe asks two
random pods a second, so if one node in five is starved, a read is bad every 2.5 s."""


def turned_bad_at_s(request: Sample, threshold_ms: float = math.inf) -> float:
    """Return when a request passed `threshold_ms`, or when it ended if that came first.

    For example, a request that began at 100 s and took 3 s passed 250 ms at 100.25 s. Its value is
    its duration in ms, or None if it failed. Without a threshold, the result is always its end.
    """
    if request.started_s is not None and request.ended_s is not None:  # It has its own times.
        return round(min(request.started_s + threshold_ms / 1000, request.ended_s), 4)
    if request.value is None:  # Without a duration, only the start of its tick is known.
        return request.at_s

    # It began with its tick, or earlier if its duration does not fit before the tick's end.
    started_s = request.at_s
    if request.ended_s is not None:
        started_s = min(started_s, request.ended_s - request.value / 1000)
    return round(started_s + min(threshold_ms, request.value) / 1000, 4)


def episode_onset_s(bad_moments_s: Iterable[float], last_bad_s: float) -> float:
    """Return when the episode of `last_bad_s` began: 30 for the moments 10, 30, 33 and then 36."""
    onset_s = last_bad_s
    for at_s in sorted(bad_moments_s, reverse=True):
        if onset_s - EPISODE_GAP_S_MAX <= at_s < onset_s:
            onset_s = at_s
    return onset_s


def bad_requests_onset_s(
    requests: Iterable[Sample], window_s: float, confirmed_s: float, threshold_ms: float = math.inf
) -> float:
    """Return the onset of the last episode of bad requests in the window up to `confirmed_s`.

    The window must have at least one failed or slow request.
    """
    bad_moments_s = []
    for request in requests:
        is_in_window = confirmed_s - window_s < request.at_s <= confirmed_s
        if is_in_window and (request.value is None or request.value >= threshold_ms):
            bad_moments_s.append(turned_bad_at_s(request, threshold_ms))
    return episode_onset_s(bad_moments_s, max(bad_moments_s))
