"""Searches for the changes of a chart's values that render a list of edits.

Each edit becomes a `Goal`, which has a series of proposals (guessed changes) and a test. A round
applies the current proposal of every goal, and renders the chart once. Each goal that fails its
test moves on to its next proposal. If the chart does not render at all, a bisection finds the first
goal that breaks it. The search ends when all goals are met, or when one has no proposal left.
"""

import bisect
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Any

from lab.core.errors import Refused
from lab.deployments.formats.tree import ConfigEdit
from lab.logs.pod_specs import Object
from lab.shippers.fixes.changes import Changes, NotExpressible
from lab.shippers.fixes.charts.config_proposals import ConfigProposer
from lab.shippers.fixes.charts.layers import Proposal, ReleaseValues
from lab.shippers.fixes.charts.pod_proposals import PodProposer
from lab.shippers.fixes.charts.tree_search import normalized_at
from lab.shippers.fixes.config import ShipperConfig
from lab.shippers.fixes.edits import Edit, PodEdit, only_config_edits, only_pod_edits
from lab.shippers.fixes.objects import POD_PATH, PodFieldChange, pod_changes
from lab.shippers.fixes.text.config_text import parse_config
from lab.shippers.fixes.text.trees import dotted, edit_tree, value_at

Render = Callable[[Changes], ShipperConfig]
"""This renders the input with changes, or raises `Refused`."""


@dataclass(frozen=True, slots=True, repr=False, eq=False)
class Goal:
    """Holds a change that the rendered shipper must have. The most likely proposal comes first."""

    title: str
    proposals: Callable[[ReleaseValues], Iterator[Proposal]]
    is_met: Callable[[ShipperConfig], bool]


def meet_goals(values: ReleaseValues, goals: Sequence[Goal], render: Render) -> ReleaseValues:
    """Return the values with which the rendered shipper meets all goals.

    Raises:
        NotExpressible: no proposal meets one of the goals.
    """
    if not goals:
        return values

    proposal_indexes = dict.fromkeys(goals, 0)
    while True:  # Each round uses up a proposal, and `_apply_proposal` raises after the last.
        changed = values
        values_after = {}
        for goal in goals:
            changed = _apply_proposal(changed, goal, proposal_indexes[goal])
            values_after[goal] = changed

        if rendered := _try_to_render(changed, render):
            failed_goals = [goal for goal in goals if not goal.is_met(rendered)]
        else:
            failed_goals = [_first_breaking_goal(values_after, render)]
        if not failed_goals:
            return changed
        for goal in failed_goals:
            proposal_indexes[goal] += 1


def _apply_proposal(values: ReleaseValues, goal: Goal, index: int) -> ReleaseValues:
    """Apply the proposal with this index, counting only those that can be written.

    The proposals depend on what the earlier goals have changed, so each round makes them anew.
    """
    writable_count = 0
    obstacles = []
    for proposal in _distinct_proposals(goal, values):
        try:
            changed = values.apply(proposal)
        except NotExpressible as error:
            obstacles.append(error.reason)
        except Refused as error:
            obstacles.append(f"the lab cannot {error.tried} in the values ({error.cause})")
        else:
            if writable_count == index:
                return changed
            writable_count += 1

    if obstacles:
        raise NotExpressible(obstacles[0])
    raise NotExpressible(f"no value of the chart changes {goal.title}")


def _distinct_proposals(goal: Goal, values: ReleaseValues) -> Iterator[Proposal]:
    seen = []
    # A proposer raises if no template has the lines to edit, or if a text is not plain YAML.
    # Either only means that it has no further proposals.
    with suppress(NotExpressible, Refused):
        for proposal in goal.proposals(values):
            if proposal not in seen:
                seen.append(proposal)
                yield proposal


def _try_to_render(values: ReleaseValues, render: Render) -> ShipperConfig | None:
    try:
        return render(values.changes)
    except Refused:
        return None


def _first_breaking_goal(values_after: dict[Goal, ReleaseValues], render: Render) -> Goal:
    """Return the first goal after whose changes the chart fails to render.

    The bisection assumes that a broken chart stays broken. It never renders the last goal, after
    which the chart is known to be broken.
    """

    def is_broken_after(goal: Goal) -> bool:
        return _try_to_render(values_after[goal], render) is None

    goals = list(values_after)
    return goals[bisect.bisect_left(goals[:-1], True, key=is_broken_after)]


def make_goals(
    config: ShipperConfig, edits: Sequence[Edit], *, pod_may_use_values: bool
) -> list[Goal]:
    """Return a goal for each change that the shipper lacks, with those of the config first.

    Without `pod_may_use_values`, the pod is changed only by editing the text that defines it.
    """
    config_goals = _config_goals(config, only_config_edits(edits))
    pod_goals = _pod_goals(config, only_pod_edits(edits), may_use_values=pod_may_use_values)
    return config_goals + pod_goals


def _config_goals(config: ShipperConfig, edits: list[ConfigEdit]) -> list[Goal]:
    texts = {file.path: file.text for file in config.files}
    proposers = []
    for edit in edits:
        proposer = ConfigProposer.for_edit(config.program, edit, texts[edit.file])
        proposers.append(proposer)
        texts[edit.file] = proposer.new_text

    # A later edit may change the same setting again, so each test compares with the final tree.
    final_trees = {proposer.edit.file: proposer.new_tree for proposer in proposers}
    return [
        Goal(
            title=dotted(proposer.edit.path),
            proposals=proposer.proposals,
            is_met=partial(_has_setting, proposer.edit, final_trees[proposer.edit.file]),
        )
        for proposer in proposers
        if proposer.old_tree != proposer.new_tree
    ]


def _pod_goals(config: ShipperConfig, edits: list[PodEdit], *, may_use_values: bool) -> list[Goal]:
    changes = [change for edit in edits for change in pod_changes(config, edit)]
    final_workload = config.container.workload
    for change in changes:
        final_workload = edit_tree(final_workload, change.action, change.path, change.value)

    return [
        Goal(
            title=f"the pod's {dotted(change.path[len(POD_PATH) :])}",
            proposals=PodProposer(change, may_use_values).proposals,
            is_met=partial(_has_pod_field, change, final_workload),
        )
        for change in changes
    ]


def _has_setting(edit: ConfigEdit, intended_tree: Any, rendered: ShipperConfig) -> bool:
    file = next((file for file in rendered.files if file.path == edit.file), None)
    tree = parse_config(rendered.program, file.text) if file else None
    return bool(normalized_at(tree, edit.path) == normalized_at(intended_tree, edit.path))


def _has_pod_field(
    change: PodFieldChange, intended_workload: Object, rendered: ShipperConfig
) -> bool:
    workload = rendered.container.workload
    if change.path[-1] in ("command", "args"):
        # A chart may put an argument into either field.
        container = value_at(workload, change.path[:-1])
        intended_container = value_at(intended_workload, change.path[:-1])
        return _command_line(container) == _command_line(intended_container)

    actual = value_at(workload, change.path)
    intended = value_at(intended_workload, change.path)
    if change.action == "append":
        # The order does not matter, and the names of generated ConfigMaps may have changed.
        return isinstance(actual, list) and change.value in actual and len(actual) == len(intended)
    return bool(actual == intended)


def _command_line(container: Object) -> list[str]:
    return [*container.get("command", ()), *container.get("args", ())]
