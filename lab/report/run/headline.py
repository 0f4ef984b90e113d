"""Says what is true of a run at one moment, for the top of the live page and of a replay.

A link counts as firing until it is back in its steady range for good, so it can outlast the trouble
that it stands for. The headline therefore names a *symptom*, which is what the latest samples show
of a firing link. Symptoms are in the present tense, and claim no causes.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Literal, NamedTuple

from lab.checkers.links import lb_down
from lab.checkers.links import link_numbers as numbers
from lab.checkers.links.deploys_failed import started_deploys
from lab.checkers.links.metastable import fired_platform_links
from lab.checkers.links.vault_down import outage_periods_s
from lab.checkers.poison import PHANTOMS_MIN, was_poisoned
from lab.checkers.quiet_nodes import quiet_nodes
from lab.checkers.result import LinkResult
from lab.checkers.run_times import RunTimes
from lab.checkers.series import Series, attempted_samples
from lab.checkers.starvation import MISSED_RENEWAL_GAP_S
from lab.core.formatting import join_with_and, number, offset, pluralize
from lab.experiments.links import METASTABLE_LINK
from lab.history.history import History
from lab.report.run.state import RunState

RECENT_S = 10.0
"""Chosen: a few deploys and requests fall into this time, so one success does not end a symptom."""
SENTENCES_MAX = 4
"""This many symptoms fit into the headline's two lines. The list of links has all of them."""

POISONED = "Gossip poisoned"
PLATFORM_FAILING = "Platform failing"

Tone = Literal["bad", "wait", "good"]


class Symptom(NamedTuple):
    """Holds what a firing link shows now. `title` is None if that is no reason for a headline."""

    sentence: str
    title: str | None = None
    tone: Tone = "bad"


class Headline(NamedTuple):
    """Holds the large words at the top of the board, and the sentences below them.

    Without a `title`, the board shows the phase instead.
    """

    title: str | None
    tone: Tone | None
    sentences: Sequence[str]


def choose_headline(
    links: Sequence[LinkResult], symptoms: Mapping[int, Symptom], recovered_s: float | None
) -> Headline:
    """Return the headline for these symptoms, which come worst first.

    `recovered_s` is the time since which the platform has been steady, on the incident clock.
    """
    sentences = [symptom.sentence for symptom in symptoms.values()][:SENTENCES_MAX]
    titled = [symptom for symptom in symptoms.values() if symptom.title]

    if {POISONED, PLATFORM_FAILING} <= {symptom.title for symptom in titled}:
        return Headline("Gossip poisoned, platform failing", "bad", sentences)
    if titled and titled[0].tone == "bad":
        return Headline(titled[0].title, "bad", sentences)

    if recovered_s is not None:
        well = f"The platform is well again: it has been steady since {offset(recovered_s)}."
        return Headline("Platform recovered", "good", [well, *sentences])
    if fired_platform_links(links):
        return Headline("Not recovered yet", "wait", sentences or [_describe_wait(links)])

    if titled:
        return Headline(titled[0].title, titled[0].tone, sentences)
    if not sentences and any(result.status == "fired" for result in links):
        sentences = [_describe_wait(links)]
    return Headline(None, None, sentences)


def _describe_wait(links: Sequence[LinkResult]) -> str:
    firing = [str(result.link) for result in links if is_firing(result)]
    if not firing:
        return "Every link that fired is back in its steady range."
    if len(firing) == 1:
        return f"Link {firing[0]} is not back in its steady range for good."
    return f"Links {join_with_and(firing)} are not back in their steady range for good."


def is_firing(result: LinkResult) -> bool:
    """Return whether a link has fired, and has not recovered yet."""
    return result.fired_at_s is not None and result.recovered_at_s is None


def find_symptoms(
    history: History, state: RunState, links: Sequence[LinkResult]
) -> dict[int, Symptom]:
    """Return the symptoms at the time of `state` by link, worst first. `history` may be longer."""
    firing = {result.link: result for result in links if is_firing(result)}

    symptoms = {}
    for link in dict.fromkeys([*_FINDER_BY_LINK, *firing]):
        if result := firing.get(link):
            find = _FINDER_BY_LINK.get(link, _title_as_symptom)
            if symptom := find(history, state, result) or _onset(state, result):
                symptoms[link] = symptom
    return symptoms


def _onset(state: RunState, result: LinkResult) -> Symptom | None:
    """Name a link that has just fired. Its time is the onset, before samples pass a threshold."""
    if state.at_s - (result.fired_at_s or 0) > RECENT_S:
        return None
    return Symptom(f"Link {result.link} ({result.title}) has just fired.")


def _title_as_symptom(_history: History, _state: RunState, result: LinkResult) -> Symptom:
    return Symptom(f"Link {result.link} ({result.title}) is firing.")


def _kafka(_history: History, state: RunState, _result: LinkResult) -> Symptom | None:
    # The probe's last question before the return is unanswered too.
    has_just_returned = any(state.at_s - at_s < RECENT_S for at_s in state.kafka_returns_s)
    if has_just_returned and not _has_unhealed_fault(state):
        return Symptom("Kafka has just returned.", "Kafka returns", "wait")
    if None in _latest_values(state, "kafka_answer_ms"):
        return Symptom("Kafka does not answer.", "Kafka away", "wait")
    return None


def _backlog(_history: History, state: RunState, _result: LinkResult) -> Symptom | None:
    sizes = _latest_values(state, "log_backlog_bytes")
    if not sizes or None in sizes:
        return None

    backlog = number(sum(filter(None, sizes)), "B")
    is_kafka_back = state.kafka_returns_s and not _has_unhealed_fault(state)
    title = "Logs are behind" if is_kafka_back else "Logs pile up"
    return Symptom(f"The log backlog is {backlog}.", title, "wait")


def _starvation(_history: History, state: RunState, _result: LinkResult) -> Symptom | None:
    gaps_s = _latest_values(state, "lease_gap_s")
    late_s = [gap_s for gap_s in gaps_s if gap_s and gap_s > MISSED_RENEWAL_GAP_S]
    if not late_s:
        return None

    if state.simulated and len(gaps_s) < len(state.nodes):  # Only some nodes are sampled.
        return Symptom("Kubelets are missing heartbeats.", "Nodes starving")

    kubelets = "1 kubelet is" if len(late_s) == 1 else f"{len(late_s):,} kubelets are"
    return Symptom(f"{kubelets} missing heartbeats.", "Nodes starving")


def _lost_nodes(history: History, state: RunState, _result: LinkResult) -> Symptom | None:
    lost = {node for node, changes in state.nodes.items() if changes[-1][1] != "True"}
    if not lost:
        return None

    quiet_count = len(lost & quiet_nodes(history))
    if len(lost) == 1:
        nodes = "1 node without a backlog is" if quiet_count else "1 node is"
        return Symptom(f"{nodes} NotReady.", "Nodes NotReady")

    remark = f", {quiet_count:,} without a backlog" if quiet_count else ""
    return Symptom(f"{len(lost):,} nodes are NotReady{remark}.", "Nodes NotReady")


def _evictions(_history: History, state: RunState, _result: LinkResult) -> Symptom | None:
    """Give no title, because evictions are also how a healthy platform replaces a lost node."""
    count = round(state.values.get(("pods_terminating", "lab")) or 0)
    if not count:
        return None
    return Symptom("1 pod is terminating." if count == 1 else f"{count:,} pods are terminating.")


def _gossip(_history: History, state: RunState, result: LinkResult) -> Symptom | None:
    if not was_poisoned(result):
        failed = round(max(filter(None, _latest_values(state, "members_failed")), default=0))
        members = pluralize(failed, "gossip member")
        return Symptom(f"Consul lists {members} as failed.") if failed else None

    # A server that is slow gives no count, and a low count is only a lower bound.
    stale = state.values.get(("gossip_phantoms", "pool"))
    if stale is None or stale < PHANTOMS_MIN:
        return Symptom("The gossip pool is poisoned with simulated members.", POISONED)
    return Symptom(f"Consul lists {stale:,.0f} stale simulated members as alive.", POISONED)


def _consul(_history: History, state: RunState, result: LinkResult) -> Symptom | None:
    threshold_ms = result.evidence.get("threshold_ms")
    if state.p99_ms is None or threshold_ms is None or state.p99_ms < threshold_ms:
        return None
    return Symptom(f"Consul's read p99 is {number(state.p99_ms, 'answer ms')}.", "Consul slow")


def _vault(history: History, state: RunState, _result: LinkResult) -> Symptom | None:
    times = RunTimes.from_history(history)
    outages_s = outage_periods_s(history, times) if times else []

    # In a run in progress, an outage that goes on ends at the latest health check.
    checks_s = [check.at_s for check in _recent(history.samples("vault_health_code"), state)]
    checked_s = max(checks_s, default=state.at_s)
    if any(begin_s <= state.at_s and checked_s <= end_s for begin_s, end_s in outages_s):
        return Symptom("Vault is down.", PLATFORM_FAILING)
    if any(_latest_values(state, "vault_sealed")):
        return Symptom("An instance of Vault is sealed.", "Vault sealed")
    return None


def _balancer(history: History, state: RunState, result: LinkResult) -> Symptom | None:
    requests = _recent(attempted_samples(history, "lb_answer_ms"), state)
    failed = sum(request.value is None for request in requests)
    if failed and failed >= lb_down.FAILED_SHARE_MIN * len(requests):
        return Symptom("Requests through the load balancer fail.", PLATFORM_FAILING)

    steady = result.evidence.get("backends_steady")
    for live in _latest_values(state, "lb_backends_live"):
        if steady and live is not None and 1 - live / steady >= lb_down.LOST_SHARE_MIN:
            sentence = f"The load balancer has {live:,.0f} of {steady:,.0f} backends."
            return Symptom(sentence, PLATFORM_FAILING)

    ages_s = filter(None, _latest_values(state, "lb_config_age_s"))
    if max(ages_s, default=0) >= lb_down.STALE_CONFIG_AGE_S:
        return Symptom("The load balancer's configuration is stale.", PLATFORM_FAILING)
    return None


def _deploys(history: History, state: RunState, _result: LinkResult) -> Symptom | None:
    if any(deploy.value is None for deploy in _recent(started_deploys(history), state)):
        return Symptom("Deploys fail.", PLATFORM_FAILING)
    return None


def _metastable(_history: History, _state: RunState, _result: LinkResult) -> Symptom:
    return Symptom("The failure has outlasted its trigger.")


def _latest_values(state: RunState, series: str) -> list[float | None]:
    return [value for (name, _), value in state.values.items() if name == series]


def _recent(samples: Series, state: RunState) -> Series:
    return [sample for sample in samples if 0 <= state.at_s - sample.at_s <= RECENT_S]


def _has_unhealed_fault(state: RunState) -> bool:
    return any(fault.change != "healed" for fault in state.faults.values())


_FINDER_BY_LINK: Mapping[int, Callable[[History, RunState, LinkResult], Symptom | None]] = {
    numbers.GOSSIP_LINK: _gossip,
    numbers.BALANCER_LINK: _balancer,
    numbers.VAULT_LINK: _vault,
    numbers.DEPLOY_LINK: _deploys,
    numbers.CONSUL_LINK: _consul,
    numbers.NODE_LOSS_LINK: _lost_nodes,
    numbers.EVICTION_LINK: _evictions,
    numbers.STARVATION_LINK: _starvation,
    METASTABLE_LINK: _metastable,
    numbers.KAFKA_LINK: _kafka,
    numbers.FLOOD_LINK: _backlog,
}
"""The worst symptom comes first. A link that is missing here is named by its title."""
