"""Lists the programs that have rules, and runs their rules on a deployment.

A *rule* looks for one cause of lost lines. The rules run three times. The first run keeps the
user's limits. The second may change them, so its further edits need `--allow change-limits`. The
third covers the lines of all pods and not only the test's, so no test proves its further edits.

To add a program, write its `find_fixes`, add it to `RULES`, and list its versions in `versions`.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from lab.logs.formats.table import FORMATS
from lab.logs.formats.tree import ConfigEdit
from lab.logs.writer_pods import DEFAULT_WRITERS, WriterPods
from lab.shippers.fixes.config import ShipperConfig
from lab.shippers.fixes.edit_lines import edit_lines
from lab.shippers.fixes.edits import Choice, Fix, edits_of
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
    """Return the fixes that a deployment lacks. `EditScope` describes the arguments.

    Any subset of the allowed fixes gives a valid config, but they must be applied in this order,
    because a later fix may raise an earlier one's limit. The list also has the fixes that need a
    choice which is not allowed, and fixes without edits for losses that no setting prevents.
    """
    if config.program not in RULES:
        return []
    scope = EditScope(config, allowed, writers.namespace, empty_dir, user_lines)
    fixes = list(_fixes_with_marked_limits(scope))

    rules = RULES[config.program]
    for_all_pods = {fix.name: fix for fix in rules(replace(scope, namespace=""))}
    tested = {(edit.file, edit.path) for edit in edits_of(fixes) if isinstance(edit, ConfigEdit)}

    results = []
    for fix in fixes:
        untested = list(fix.untested)
        for edit in for_all_pods.get(fix.name, fix).edits:
            if isinstance(edit, ConfigEdit) and (edit.file, edit.path) not in tested:
                untested += edit_lines(config, edit)
        results.append(_fit_to_version(scope, replace(fix, untested=tuple(untested))))
    return results


def _fixes_with_marked_limits(scope: EditScope) -> Iterator[Fix]:
    """Yield the fixes, and give the choice `change-limits` to those that change a user's limit.

    If that choice is not allowed, such edits form a fix of their own, such as "disk-buffer-limits".
    """
    rules = RULES[scope.config.program]
    other_choices = [choice for choice in scope.allowed if choice != "change-limits"]
    within_limits = {fix.name: fix for fix in rules(replace(scope, allowed=other_choices))}
    may_change_limits = "change-limits" in scope.allowed
    if not may_change_limits:
        yield from within_limits.values()

    for fix in rules(replace(scope, allowed=[*other_choices, "change-limits"])):
        smaller_fix = within_limits.get(fix.name)
        edits_within_limits = smaller_fix.edits if smaller_fix else ()
        limit_edits = tuple(edit for edit in fix.edits if edit not in edits_within_limits)
        if not limit_edits:
            if may_change_limits:
                yield fix
            continue

        marked = replace(fix, choices=(*fix.choices, "change-limits"))
        if smaller_fix and not may_change_limits:
            yield replace(marked, name=f"{fix.name}-limits", edits=limit_edits, note="")
        else:
            yield marked


def _fit_to_version(scope: EditScope, fix: Fix) -> Fix:
    """Return the fix with the version that it needs, and without edits if the image is older."""
    if not fix.edits and not fix.version_min:
        return fix
    needed = version_needed(scope.config.program, fix.edits, fix.version_min)
    if scope.has_version(needed):
        return replace(fix, version_min=needed)

    note = (
        f"The settings against this need {FORMATS[scope.config.program].title} {needed} or later, "
        f"and your image has {describe_version(scope.config)}. Update the image first."
    )
    return Fix(fix.name, fix.scenarios, fix.cause, note=note, version_min=needed)
