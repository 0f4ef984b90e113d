"""Names the failures of single services that the links do not show: an exit, a balancer that stays stale, a Consul server that lags."""

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Iterator
from itertools import groupby, pairwise

from lab.checkers.doubts.run import Run
from lab.checkers.incident_clock import IncidentClock
from lab.checkers.run_times import RunTimes
from lab.checkers.series import by_target, periods_above, samples_after_steady, timed_values
from lab.core.formatting import short_node
from lab.faults.effects import Effect
from lab.history.history import Event, History
from lab.history.planned_losses import find_node_stops

STUCK_S_MIN = 60
"""Chosen: consul-template renews its blocking queries after this time, and an election takes seconds."""


def service_warnings(run: Run) -> list[str]:
    """Return a sentence for each such failure."""
    history, clock = run.history, IncidentClock.from_history(run.history)
    stuck = [*_lagging_servers(history, run.times, clock), *_stale_balancer(history, run.times, clock)]
    return [*_container_exits(history, clock), *_kubelet_exits(history), *stuck]


def _container_exits(history: History, clock: IncidentClock) -> Iterator[str]:
    verbs = {"OOMKilled": "was OOM-killed", "Deleted": "was deleted"}
    exits: defaultdict[tuple[str, str], list[Event]] = defaultdict(list)
    kills_s = [fault.opened_s for fault in history.faults_with(Effect.LEADER_KILLED)]
    for event in history.events_of("service_exit"):
        if kills_s and kills_s[0] <= event.at_s and event["service"].startswith("consul-") and event["reason"] == "Error":
            kills_s.pop(0)  # This exit is the fault itself.
            continue
        exits[event["service"], verbs.get(event["reason"], f"exited with code {event.get('exit_code')}")].append(event)
    for (service, verb), events in exits.items():
        repeated = f" ({len(events)} times in all)" if len(events) > 1 else ""
        doubt = ", so later failures may be due to a lack of memory" if events[0]["reason"] == "OOMKilled" else ""
        yield f"{service} {verb} at {clock.describe(events[0].at_s)}{repeated}{doubt}"


def _kubelet_exits(history: History) -> Iterator[str]:
    if not history.first_event("phase", phase="steady"):  # The logs then cover the preparation, which may start kubelets.
        return
    by_fault = [f"kubelet-{short_node(node)}" for stop in find_node_stops(history) for node in stop.nodes]
    for file in history.events_of("log_file"):
        if (count := file.get("oom_kills") or (file.get("restarts") or 0) - by_fault.count(file["name"])) > 0:
            verb = "was OOM-killed" if file.get("oom_kills") else "restarted"
            yield f"{file['name']} {verb} {'once' if count == 1 else f'{count} times'}; see logs/{file['name']}.log"


def _stale_balancer(history: History, times: RunTimes, clock: IncidentClock) -> Iterator[str]:
    """Describe the longest period without a new config in which each comparison with the catalog found a difference."""
    renders = timed_values(history.samples("lb_rerenders"))
    rendered_s = [at_s for (_, before), (at_s, count) in pairwise(renders) if count != before]
    differences = samples_after_steady(history.samples("lb_config_differs"), times) if renders else []
    per_config = groupby(differences, key=lambda sample: bisect_right(rendered_s, sample.at_s))
    if periods := [period for _, samples in per_config for period in periods_above(samples, 1, STUCK_S_MIN)]:
        yield f"the load balancer got no new config {_describe_longest(periods, clock)}, although Consul's catalog had other backends"


def _lagging_servers(history: History, times: RunTimes, clock: IncidentClock) -> Iterator[str]:
    """Describe each server that kept its index while the others reported new ones. Without a leader, no index moves."""
    indexes = samples_after_steady(history.samples("consul_applied_index"), times)
    of_all = timed_values(indexes)
    for server, samples in by_target(indexes).items():
        periods = []
        for index, unchanged in groupby(timed_values(samples), key=lambda point: point[1]):
            seen_s = [at_s for at_s, _ in unchanged]
            if seen_s[-1] - seen_s[0] >= STUCK_S_MIN:
                first_seen_s = {other: at_s for at_s, other in reversed(of_all) if other > index and seen_s[0] <= at_s <= seen_s[-1]}
                begin_s, end_s = min(first_seen_s.values(), default=0), max(first_seen_s.values(), default=0)
                periods += [(begin_s, end_s)] if end_s - begin_s >= STUCK_S_MIN else []
        if periods and history.first_event("log_file", name=f"{server}-goroutines", raft_is_blocked=True):
            yield (
                f"{server} deadlocked after changes of the leader (hashicorp/consul#6852), and answered stale reads with old data "
                f"{_describe_longest(periods, clock)}; a restart of that server ends it"
            )
        elif periods:
            yield f"the applied Raft index of {server} stood still {_describe_longest(periods, clock)}, while others advanced"


def _describe_longest(periods: list[tuple[float, float]], clock: IncidentClock) -> str:
    begin_s, end_s = max(periods, key=lambda period: period[1] - period[0])
    return f"for at least {int(end_s - begin_s)} s, starting at {clock.describe(begin_s)}"
