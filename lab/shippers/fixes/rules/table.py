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

from lab.logs.formats.table import FORMATS
from lab.logs.writer_pods import DEFAULT_WRITERS, WriterPods
from lab.shippers.fixes.config import ShipperConfig
from lab.shippers.fixes.edit_lines import edit_lines
from lab.shippers.fixes.edits import Choice, Edit, Fix, edits_of, only_config_edits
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
    fixes = _with_untested_edits(scope, _fixes_with_marked_limits(scope))
    return [_fit_to_version(scope, fix) for fix in fixes]


def _fixes_with_marked_limits(scope: EditScope) -> list[Fix]:
    """Return the fixes, with the choice `change-limits` on those that change a user's limit.

    If that choice is not allowed, such edits form a fix of their own, such as "disk-buffer-limits".
    """
    rules = RULES[scope.config.program]
    other_choices = [choice for choice in scope.allowed if choice != "change-limits"]
    keeping = {fix.name: fix for fix in rules(replace(scope, allowed=other_choices))}
    changing = rules(replace(scope, allowed=[*other_choices, "change-limits"]))

    if "change-limits" in scope.allowed:
        return [_marked(fix) if _limit_edits(fix, keeping) else fix for fix in changing]

    fixes = list(keeping.values())
    for fix in changing:
        edits = _limit_edits(fix, keeping)
        if edits and fix.name in keeping:
            fixes.append(replace(_marked(fix), name=f"{fix.name}-limits", edits=edits, note=""))
        elif edits:
            fixes.append(_marked(fix))
    return fixes


def _limit_edits(fix: Fix, keeping: Mapping[str, Fix]) -> tuple[Edit, ...]:
    """Return the edits of a fix that are missing from the run that keeps the user's limits."""
    common_edits = keeping[fix.name].edits if fix.name in keeping else ()
    return tuple(edit for edit in fix.edits if edit not in common_edits)


def _marked(fix: Fix) -> Fix:
    return replace(fix, choices=(*fix.choices, "change-limits"))


def _with_untested_edits(scope: EditScope, fixes: list[Fix]) -> Iterator[Fix]:
    """Add to each fix a description of what it would also change for the logs of other pods."""
    rules = RULES[scope.config.program]
    for_all_pods = {fix.name: fix for fix in rules(replace(scope, namespace=None))}
    tested = {(edit.file, edit.path) for edit in only_config_edits(edits_of(fixes))}

    for fix in fixes:
        untested = list(fix.untested)
        for edit in only_config_edits(for_all_pods.get(fix.name, fix).edits):
            if (edit.file, edit.path) not in tested:
                untested += edit_lines(scope.config, edit)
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
