"""Counts errors of the gossip pool as one server sees them: running members declared failed, and members that returned.

The server is normally a healthy member, so its false positives are the FP- of the literature; FP at any member is sampled (`gossip_fp`).
"""

from collections import Counter
from collections.abc import Iterator

from lab.checkers.run_times import RunTimes
from lab.checkers.series import peak_value, samples_after_steady
from lab.history.history import Event, History

GONE_STATES = ("failed", "left")


def count_gossip_errors(history: History, times: RunTimes) -> dict[str, object]:
    """Return the counts after the steady phase. A count is None if the run did not record it.

    `returns` counts how often members came back after they were gone, and `waves` is the most returns of one member. `phantoms` counts
    returns of members without a running process. `false_positive_events` counts how often a running member was declared failed.
    """
    returned = Counter(str(event["member"]) for event in _rejoin_events(history) if times.is_judged(event.at_s))
    changes = times.judged_events(history, "member_change")
    recorded = any("living" in event.fields for event in history.events_of("member_change"))
    wrong = [event for event in changes if event["state"] == "failed" and event.get("living")]
    dead = [event for event in _rejoin_events(history) if times.is_judged(event.at_s) and event.get("living") is False]
    return {
        "returns": returned.total(),
        "members_returned": len(returned),
        "waves": max(returned.values(), default=0),
        "phantoms": len(dead) if recorded else None,
        "false_positive_events": len(wrong) if recorded else None,
        "members_falsely_failed": len({event["member"] for event in wrong}) if recorded else None,
        "fp_any_peak": peak_value(samples_after_steady(history.samples("gossip_fp"), times)),
        "fp_minus_peak": peak_value(samples_after_steady(history.samples("gossip_fp_minus"), times)),
    }


def _rejoin_events(history: History) -> Iterator[Event]:
    gone: set[str] = set()
    for event in history.events_of("member_change"):
        if event["state"] in GONE_STATES:
            gone.add(event["member"])
        elif event["state"] == "alive" and event["member"] in gone:
            yield event
