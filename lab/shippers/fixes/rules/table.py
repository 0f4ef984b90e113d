"""Lists the programs that have rules, and runs their rules on a deployment.

A *rule* is a function that looks for one cause of lost lines in a config, and yields a fix for it.
The rules run three times with different restrictions, and the results are compared:

1. The first run keeps the limits that the user has set, such as `Retry_Limit 5`.
2. The second may change them. Its additional edits need `--allow change-limits`.
3. The third covers the logs of all pods, and not only those of the test's pods. No test can prove
   its additional edits, so they are only reported as untested.

To add a program, write its `find_fixes`, add it to `RULES`, and list its versions in `versions`.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from lab.deployments.formats.table import FORMATS
from lab.deployments.writer_pods import DEFAULT_WRITERS, WriterPods
from lab.shippers.fixes.config import ShipperConfig
from lab.shippers.fixes.edit_lines import describe_edit
from lab.shippers.fixes.edits import Choice, Fix, edits_of, only_config_edits
from lab.shippers.fixes.rules import filebeat, fluent_bit, otel_collector
from lab.shippers.fixes.rules.scope import EditScope
from lab.shippers.fixes.versions import describe_version, version_needed

RULES: Mapping[str, Callable[[EditScope], Iterable[Fix]]] = {
    "fluent-bit": fluent_bit.find_fixes,
    "otel-collector": otel_collector.find_fixes,
    "filebeat": filebeat.find_fixes,
}


def find_fixes(
    config: ShipperConfig,
    allowed: Collection[Choice],
    *,
    writers: WriterPods = DEFAULT_WRITERS,
    empty_dir: bool = False,
    user_lines: Sequence[str] | None = None,
) -> list[Fix]:
    """Return the fixes that a deployment lacks.

    Any subset of the allowed fixes gives a valid config, but they must be applied in this order,
    because a later fix may raise an earlier one's limit. The list also has the fixes that need a
    choice which is not allowed, and fixes without edits for losses that no setting prevents.

    Args:
        config: the shipper.
        allowed: the costs that the user accepts.
        writers: the test's pods. Only the parts of the config that their logs pass are edited.
        empty_dir: whether new state goes into an `emptyDir` volume, and not onto the node.
        user_lines: what the user wrote around a vendor's chart, or None if the user wrote all.
    """
    if config.program not in RULES:
        return []
    scope = EditScope(config, allowed, writers, empty_dir, user_lines)
    fixes = _with_untested_edits(scope, _fixes_with_marked_limits(scope))
    return [_fit_to_version(scope, fix) for fix in fixes]


def _fixes_with_marked_limits(scope: EditScope) -> list[Fix]:
    """Return the fixes, with the choice `change-limits` on those that change a user's limit.

    If that choice is not allowed, such edits form a fix of their own, such as "disk-buffer-limits".
    """
    rules = RULES[scope.config.program]
    other_choices = [choice for choice in scope.allowed if choice != "change-limits"]
    cautious_fixes = {fix.name: fix for fix in rules(replace(scope, allowed=other_choices))}

    is_allowed = "change-limits" in scope.allowed
    fixes = [] if is_allowed else list(cautious_fixes.values())
    for fix in rules(replace(scope, allowed=[*other_choices, "change-limits"])):
        cautious_fix = cautious_fixes.get(fix.name)
        cautious_edits = cautious_fix.edits if cautious_fix else ()
        limit_edits = tuple(edit for edit in fix.edits if edit not in cautious_edits)
        marked_fix = replace(fix, choices=(*fix.choices, "change-limits"))

        if is_allowed:
            fixes.append(marked_fix if limit_edits else fix)
        elif limit_edits and cautious_fix:
            fixes.append(replace(marked_fix, name=f"{fix.name}-limits", edits=limit_edits, note=""))
        elif limit_edits:
            fixes.append(marked_fix)
    return fixes


def _with_untested_edits(scope: EditScope, fixes: list[Fix]) -> Iterator[Fix]:
    """Add to each fix a description of what it would also change for the logs of other pods."""
    rules = RULES[scope.config.program]
    edits_for_all_pods = {fix.name: fix.edits for fix in rules(replace(scope, writers=None))}
    tested = {(edit.file, edit.path) for edit in only_config_edits(edits_of(fixes))}

    for fix in fixes:
        untested = list(fix.untested)
        for edit in only_config_edits(edits_for_all_pods.get(fix.name, ())):
            if (edit.file, edit.path) not in tested:
                untested += describe_edit(scope.config, edit)
        yield replace(fix, untested=tuple(untested))


def _fit_to_version(scope: EditScope, fix: Fix) -> Fix:
    """Return the fix with the version that it needs, and without edits if the image is older."""
    needed = version_needed(scope.config.program, fix)
    if needed is None or scope.has_version(needed):
        return replace(fix, version_min=needed)

    note = (
        f"The settings against this need {FORMATS[scope.config.program].title} {needed} or later, "
        f"and your image has {describe_version(scope.config)}. Update the image first."
    )
    return Fix(fix.name, fix.scenarios, fix.cause, note=note, version_min=needed)
