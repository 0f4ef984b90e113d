"""Warns of failures of single services that the other checks do not show.

A container or a kubelet can exit, the load balancer can keep an old configuration, and a Consul
server can fall behind the others. Each may explain a verdict, but none changes it.
"""

from bisect import bisect_right
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from itertools import groupby, pairwise
from operator import itemgetter

from lab.checkers.actions import action_results
from lab.checkers.doubts.run import MeasuredRun
from lab.checkers.incident_clock import IncidentClock
from lab.checkers.periods import Period, length_s
from lab.checkers.run_times import RunTimes
from lab.checkers.series import Series, by_target, periods_above, samples_after_steady, timed_values
from lab.core.formatting import short_node
from lab.faults.effects import Effect
from lab.faults.table import OPERATOR_ACTIONS
from lab.history.history import Event, History
from lab.history.planned_losses import find_node_stops

STUCK_S_MIN = 60
"""A service is stuck after this time. Chosen: consul-template renews its blocking queries after it,
and an election takes seconds."""


def service_warnings(run: MeasuredRun) -> list[str]:
    """Return a sentence for each failure of a single service."""
    clock = IncidentClock.from_history(run.history)
    return [
        *_container_warnings(run.history, clock),
        *_kubelet_warnings(run.history),
        *_raft_warnings(run.history, run.times, clock),
        *_balancer_warnings(run.history, run.times, clock),
    ]


def _container_warnings(history: History, clock: IncidentClock) -> Iterator[str]:
    exits: defaultdict[tuple[str, str], list[Event]] = defaultdict(list)
    for event in _unplanned_exits(history):
        exits[event["service"], _describe_exit(event)].append(event)

    for (service, how), events in exits.items():
        first = events[0]
        warning = f"{service} {how} at {clock.describe(first.at_s)}"
        if len(events) > 1:
            warning += f" ({len(events)} times in all)"
        if first["reason"] == "OOMKilled":
            warning += ", so later failures may be due to a lack of memory"
        yield warning


def _unplanned_exits(history: History) -> Iterator[Event]:
    """Yield the exits of containers.

    Each kill of Consul's leader excuses one exit of a server, and each redeployment one of each.
    """
    unmatched_kills_s = [fault.opened_s for fault in history.faults_with(Effect.LEADER_KILLED)]
    redeployments_s = _redeployment_times_s(history)
    restarts: Counter[str] = Counter()

    for event in history.events_of("service_exit"):
        service = event["service"]
        is_consul_error = service.startswith("consul-") and event["reason"] == "Error"
        if is_consul_error and restarts[service] < bisect_right(redeployments_s, event.at_s):
            restarts[service] += 1
        elif is_consul_error and unmatched_kills_s and unmatched_kills_s[0] <= event.at_s:
            unmatched_kills_s.pop(0)
        else:
            yield event


def _redeployment_times_s(history: History) -> list[float]:
    """Return when an action restarted all of Consul's servers, in order of time."""
    times_s = []
    for result in action_results(history):
        action_class = OPERATOR_ACTIONS.get(result.action)
        if action_class and action_class.restarts_consul and result.started_at_s is not None:
            times_s.append(result.started_at_s)
    return sorted(times_s)


def _describe_exit(event: Event) -> str:
    if event["reason"] == "OOMKilled":
        return "was OOM-killed"
    if event["reason"] == "Deleted":
        return "was deleted"
    return f"exited with code {event.get('exit_code')}"


def _kubelet_warnings(history: History) -> Iterator[str]:
    # Before the steady phase, the lab itself may start kubelets while it prepares the cluster.
    if not history.first_event("phase", phase="steady"):
        return

    stopped_nodes = [node for stop in find_node_stops(history) for node in stop.nodes]
    planned_restarts = [f"kubelet-{short_node(node)}" for node in stopped_nodes]

    for log_file in history.events_of("log_file"):  # Only those of kubelets have these counts.
        name = log_file["name"]
        if log_file.get("oom_kills"):
            how = "was OOM-killed"
            count = log_file["oom_kills"]
        else:
            how = "restarted"
            count = (log_file.get("restarts") or 0) - planned_restarts.count(name)

        if count > 0:
            how_often = "once" if count == 1 else f"{count} times"
            yield f"{name} {how} {how_often}; see logs/{name}.log"


def _raft_warnings(history: History, times: RunTimes, clock: IncidentClock) -> Iterator[str]:
    """Describe each Consul server that kept its Raft index while the others reported new ones."""
    indexes = samples_after_steady(history.samples("consul_applied_index"), times)
    all_indexes = timed_values(indexes)

    for server, server_samples in by_target(indexes).items():
        periods_s = _lagging_periods_s(server_samples, all_indexes)
        if not periods_s:
            continue

        when = _describe_longest(periods_s, clock)
        if history.first_event("log_file", name=f"{server}-goroutines", raft_is_blocked=True):
            yield (
                f"{server} deadlocked after changes of the leader (hashicorp/consul#6852), "
                f"and answered stale reads with old data {when}; a restart of that server ends it"
            )
        else:
            yield f"the applied Raft index of {server} stood still {when}, while others advanced"


def _lagging_periods_s(
    server_samples: Series, all_indexes: Sequence[tuple[float, float]]
) -> list[Period]:
    periods_s = []
    for stuck_index, unchanged in groupby(timed_values(server_samples), key=itemgetter(1)):
        seen_s = [at_s for at_s, _ in unchanged]
        if seen_s[-1] - seen_s[0] < STUCK_S_MIN:
            continue  # This saves the search below for nearly every index.

        # Without a leader no index moves, so only the time in which new ones appeared counts.
        advances_s = _advances_s(all_indexes, stuck_index, (seen_s[0], seen_s[-1]))
        if advances_s and advances_s[-1] - advances_s[0] >= STUCK_S_MIN:
            periods_s.append((advances_s[0], advances_s[-1]))
    return periods_s


def _advances_s(
    indexes: Sequence[tuple[float, float]], stuck_index: float, period_s: Period
) -> list[float]:
    """Return when each higher index first appeared within the period, in order of time."""
    begin_s, end_s = period_s
    first_seen_by_index: dict[float, float] = {}
    for at_s, index in indexes:
        if index > stuck_index and begin_s <= at_s <= end_s:
            first_seen_by_index.setdefault(index, at_s)
    return list(first_seen_by_index.values())


def _balancer_warnings(history: History, times: RunTimes, clock: IncidentClock) -> Iterator[str]:
    """Describe the longest time in which one config of the balancer differed from the catalog."""
    renders = timed_values(history.samples("lb_rerenders"))
    if not renders:
        return

    rendered_at_s = [at_s for (_, before), (at_s, count) in pairwise(renders) if count != before]
    comparisons = samples_after_steady(history.samples("lb_config_differs"), times)

    # Comparisons that follow the same number of renderings concern the same config.
    by_config = groupby(comparisons, key=lambda sample: bisect_right(rendered_at_s, sample.at_s))

    periods_s = []
    for _, config_comparisons in by_config:  # A sample reaches 1 if the config differs.
        periods_s += periods_above(config_comparisons, threshold=1, sustained_s=STUCK_S_MIN)
    if periods_s:
        yield (
            f"the load balancer got no new config {_describe_longest(periods_s, clock)}, "
            "although Consul's catalog had other backends"
        )


def _describe_longest(periods_s: Sequence[Period], clock: IncidentClock) -> str:
    begin_s, end_s = max(periods_s, key=length_s)
    return f"for at least {int(end_s - begin_s)} s, starting at {clock.describe(begin_s)}"
