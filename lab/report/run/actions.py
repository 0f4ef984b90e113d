"""Tells what an operator did during a run, when, and what followed.

The summary, the overview and `lab why` share these words. One run cannot show that an action was
the cause of a recovery, so they only say what came after it.

An action is *disruptive* if it deletes the app's pods. What fails after such an action can be its
price, and is not blamed on the cascade.
"""

from collections.abc import Sequence

from lab.checkers.actions import ActionResult
from lab.checkers.links.link_numbers import GOSSIP_LINK
from lab.checkers.poison import was_poisoned
from lab.checkers.recovery import Recovery
from lab.checkers.result import LinkResult
from lab.core.formatting import NBSP, join_with_and, offset
from lab.faults.table import OPERATOR_ACTIONS

ACTIONS_NAMED_MAX = 3
"""A sentence with more actions is hard to read. The overview shows them all."""


def action_title(action: ActionResult) -> str:
    """Return a title such as "Redeploy Consul with a new gossip key"."""
    action_class = OPERATOR_ACTIONS.get(action.action)  # Another version may have other actions.
    return action_class.title_with(action.settings) if action_class else action.action


def actions_by_start(actions: Sequence[ActionResult]) -> list[tuple[float, ActionResult]]:
    """Return each action that started, together with its start, in order of time."""
    return [(action.started_at_s, action) for action in actions if action.started_at_s is not None]


def first_disruption_s(recovery: Recovery | None) -> float | None:
    """Return when the first disruptive action started, if there was one."""
    for started_s, action in actions_by_start(recovery.actions if recovery else ()):
        action_class = OPERATOR_ACTIONS.get(action.action)
        if action_class and action_class.scales_app:
            return started_s
    return None


def follows_disruption(result: LinkResult, recovery: Recovery | None) -> bool:
    """Return whether a link only fired after a disruptive action had started."""
    disruption_s = first_disruption_s(recovery)
    if disruption_s is None or result.fired_at_s is None:
        return False
    return result.fired_at_s > disruption_s


def name_first_action(recovery: Recovery) -> str:
    """Return "the action", or "the first action" if there were more."""
    return "the action" if len(actions_by_start(recovery.actions)) == 1 else "the first action"


def describe_actions(recovery: Recovery, zero_s: float) -> str:
    """Return a clause such as "The operator chose to stop the evictions at +40 s"."""
    started = actions_by_start(recovery.actions)
    if len(started) > ACTIONS_NAMED_MAX:
        first = offset(recovery.counted_from_s - zero_s)
        return f"The operator took {len(started)} actions, from {first} on"

    choices = []
    for started_s, action in started:
        title = action_title(action)
        choices.append(f"to {title[:1].lower()}{title[1:]} at {offset(started_s - zero_s)}")
    return f"The operator chose {join_with_and(choices)}"


def describe_pool_after(links: Sequence[LinkResult], started_s: float) -> str | None:
    """Say what became of the gossip pool, if it was poisoned when an action started."""
    gossip = next((result for result in links if result.link == GOSSIP_LINK), None)
    if gossip is None or not was_poisoned(gossip) or gossip.evidence["poisoned_at_s"] > started_s:
        return None

    if gossip.recovered_at_s is None:
        return "the pool was poisoned at the end"
    if gossip.recovered_at_s < started_s:
        return None
    return f"the pool was clean {gossip.recovered_at_s - started_s:.0f}{NBSP}s later"
