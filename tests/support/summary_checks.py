"""Compares what the summary of a run says with its requests, its series and its verdict.

Each check takes its figure from the raw events, and not from the code that writes the summary.
"""

import re

from lab.backends.judging import exit_code_of
from lab.checkers.run_times import RunTimes
from lab.core.formatting import NBSP
from lab.report.run.outcome import headline
from lab.report.run.sentence import summarize_run, tell_run
from lab.report.run.terminal import verdict_line_for_scripts

SCRIPT_WORDS = {0: ": as expected", 1: ": NOT as expected", 3: ": inconclusive"}


class Facts:
    """Reads figures from a history that has the users' requests as samples."""

    def __init__(self, history, verdict):
        self.history = history
        self.verdict = verdict.as_measured()
        self.times = RunTimes.from_history(history)

    def later(self, series, target=None):
        begin_s, end_s = self.times.steady_end_s, self.times.end_s
        samples = self.history.samples(series, target)
        return [sample for sample in samples if begin_s <= sample.at_s <= end_s]

    def values(self, series, target=None):
        return [sample.value for sample in self.later(series, target) if sample.value is not None]

    def rise(self, counter):
        return max(self.values(counter)) - min(self.values(counter))

    def requests(self):
        samples = self.later("requests_failed_ratio")
        failures = [sample.value for sample in samples if sample.at_s < self.times.end_s]
        return sum(failures), len(failures)

    def failed_before_action(self):
        action_s = self.action_s()
        return sum(
            each.value for each in self.later("requests_failed_ratio") if each.at_s < action_s
        )

    def lost_at_s(self):
        events = self.times.judged_events(self.history, "node")
        return {event["node"]: event.at_s for event in events[::-1] if event["ready"] != "True"}

    def fired(self, link):
        return self.verdict.link(link).status == "fired"

    def quiet_nodes(self):
        flooded = self.history.first_event("backlog", state="pause")["nodes"]
        return self.app_nodes() - set(flooded)

    def lost_quiet_nodes(self):
        """Leave out those that fell after an action only if the summary says that it does."""
        is_cut = "Before the operator acted" in told(self.history, self.verdict)
        until_s = self.action_s() if is_cut else self.times.end_s
        return self.quiet_nodes() & {n for n, at_s in self.lost_at_s().items() if at_s <= until_s}

    def action_s(self):
        return self.history.first_event("action", change="started").at_s

    def app_nodes(self):
        nodes = {event["node"] for event in self.history.events_of("node")}
        with_pods = set(self.history.targets("log_backlog_bytes"))
        return nodes if self.history.is_simulated else with_pods

    def was_kafka_away_at_first_effect(self):
        effects_s = [self.verdict.link(link).fired_at_s for link in range(2, 10)]
        first_s = min(filter(None, effects_s), default=self.times.end_s)
        earlier = [sample for sample in self.later("kafka_answer_ms") if sample.at_s <= first_s]
        return earlier[-1].value is None

    def is_healthy_at_end(self):
        has_all_pods = self.values("pods_running")[-1] >= self.history.experiment.workload.pods
        return has_all_pods and self.values("nodes_not_ready")[-1] == 0

    def has_collapsed(self):
        has_acted = self.history.first_event("action", change="started")
        has_recovered = "the system recovered" in summarize_run(self.history, self.verdict)
        return self.fired(7) or self.fired(9) or has_acted or not has_recovered


CLAIMS = {
    r"(\d+) of (\d+) user requests failed": lambda facts, *told: told == facts.requests(),
    r"[Nn]one of (\d+) user requests failed": lambda facts, n: (0, n) == facts.requests(),
    r"(\d+) nodes? became NotReady": lambda facts, n: n == len(facts.lost_at_s()),
    r"lost a part of its nodes": lambda facts: facts.app_nodes() - facts.lost_at_s().keys(),
    r"lost all of its app nodes": lambda facts: facts.app_nodes() <= facts.lost_at_s().keys(),
    r"The platform collapsed": Facts.has_collapsed,
    r"without the backlog stayed Ready": lambda facts: not facts.lost_quiet_nodes(),
    r"\((\d+) after the operator acted": lambda facts, n: (
        n == sum(at_s > facts.action_s() for at_s in facts.lost_at_s().values())
    ),
    r"(\d+) (?:of the \d+ )?nodes? without the backlog fell": lambda facts, n: (
        n == len(facts.lost_quiet_nodes())
    ),
    r"(\d+) of (\d+) pods were evicted": lambda facts, n, of: (
        n <= min(of, facts.rise("evictions_total"))
    ),
    r"After (\d+) evictions in all": lambda facts, n: n == facts.rise("evictions_total"),
    r"(\d+) (?:more|replacement pods?) stayed Pending": lambda facts, n: (
        n <= facts.values("pods_pending")[-1]
    ),
    r"never became Ready|only \d+ of them became Ready": lambda facts: (
        not facts.is_healthy_at_end()
    ),
    r"backends fell from \d+ to (\d+)": lambda facts, n: (
        n == min(facts.values("lb_backends_live")) and (n or facts.requests()[0])
    ),
    r"poisoned with up to (\d+) stale members": lambda facts, n: (
        100 <= n == round(max(facts.values("gossip_phantoms", "pool")))
    ),
    r"(\d+) simulated gossip members came": lambda facts, n: (
        n == round(max(facts.values("stand_in_members_total")))
    ),
    r"the pool was clean": lambda facts: facts.values("gossip_phantoms", "pool")[-1] < 100,
    r"all of them after the operator had acted": lambda facts: not facts.failed_before_action(),
    r"held (\d+) leader election": lambda facts, n: n == facts.rise("leader_changes"),
    r"(\d+) of (\d+) deploys failed": lambda facts, n, of: (
        n <= sum(deploy.value is None for deploy in facts.later("deploy_ms"))
        and of <= len(facts.later("deploy_ms"))
    ),
    r"While Kafka was away": Facts.was_kafka_away_at_first_effect,
    r"the system recovered": Facts.is_healthy_at_end,
    r"The run ended before the evicted pods did": lambda facts: facts.values("pods_terminating")[
        -1
    ],
}


def told(history, verdict):
    """Return the headline, the summary and its details, with plain spaces and numbers."""
    text = " ".join([headline(verdict), *tell_run(history, verdict)]).replace(NBSP, " ")
    return re.sub(r"(?<=\d),(?=\d{3})", "", text)


def contradictions(history, verdict):
    """Return the statements on a run that another of its figures refutes."""
    wrong = []
    line = verdict_line_for_scripts(verdict)
    if SCRIPT_WORDS[exit_code_of(verdict)] not in line:
        wrong.append(line)

    summary = summarize_run(history, verdict)
    if len(re.findall(r"\.(?: |$)", summary)) > 5:
        wrong.append(f"more than five sentences: {summary}")

    facts = Facts(history, verdict)
    if facts.times is None:
        return wrong

    text = told(history, verdict)
    for pattern, is_true in CLAIMS.items():
        claims = re.finditer(pattern, text)
        wrong += [claim[0] for claim in claims if not is_true(facts, *map(int, claim.groups()))]
    return wrong
