"""Lists the programs that have rules. To add one, write its `find_fixes`, add a line here, and list its versions in `versions`."""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from lab.logs.formats.table import FORMATS
from lab.logs.formats.tree import ConfigEdit
from lab.logs.writer_pods import DEFAULT_WRITERS, WriterPods
from lab.shippers.fixes.config import ShipperConfig
from lab.shippers.fixes.edit_lines import edit_lines
from lab.shippers.fixes.edits import Choice, Fix, edits_of
from lab.shippers.fixes.rules import filebeat, fluent_bit, otel_collector
from lab.shippers.fixes.rules.scope import Scope
from lab.shippers.fixes.versions import describe_version, version_needed

RULES: Mapping[str, Callable[[Scope], Iterable[Fix]]] = {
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
    """Return the fixes that a deployment lacks on the path of the writers' lines.

    Any subset of the allowed ones is a valid config if it is applied in this order, because a later fix may raise an earlier one's limit.
    The list also has the fixes that need a choice which is not allowed, and fixes without edits for losses that no setting prevents.
    `Scope` describes the other arguments.
    """
    if config.program not in RULES:
        return []
    scope = Scope(config, allowed, writers.namespace, empty_dir, user_lines)
    fixes = list(_with_limits(scope))
    everywhere = {fix.name: fix for fix in RULES[config.program](replace(scope, namespace=""))}
    edited = {(edit.file, edit.path) for edit in edits_of(fixes) if isinstance(edit, ConfigEdit)}

    def untested(fix: Fix) -> tuple[str, ...]:
        edits = [edit for edit in everywhere.get(fix.name, fix).edits if isinstance(edit, ConfigEdit)]
        return (*fix.untested, *(line for edit in edits if (edit.file, edit.path) not in edited for line in edit_lines(config, edit)))

    return [_for_version(scope, replace(fix, untested=untested(fix))) for fix in fixes]


def _with_limits(scope: Scope) -> Iterator[Fix]:
    """Yield the fixes, and mark those that change a limit of the user's. If that is not allowed, such edits form a fix of their own."""
    rules, others = RULES[scope.config.program], [choice for choice in scope.allowed if choice != "change-limits"]
    keeping = {fix.name: fix for fix in rules(replace(scope, allowed=others))}
    is_allowed = "change-limits" in scope.allowed
    if not is_allowed:
        yield from keeping.values()
    for fix in rules(replace(scope, allowed=[*others, "change-limits"])):
        kept = keeping.get(fix.name)
        further = tuple(edit for edit in fix.edits if not kept or edit not in kept.edits)
        marked = replace(fix, choices=(*fix.choices, "change-limits")) if further else fix
        if is_allowed:
            yield marked
        elif further:
            yield replace(marked, name=f"{fix.name}-limits", edits=further, note="") if kept else marked


def _for_version(scope: Scope, fix: Fix) -> Fix:
    """Return the fix with the version that it needs, and without its edits if the image is older."""
    if not fix.edits and not fix.version_min:
        return fix
    needed = version_needed(scope.config.program, fix.edits, fix.version_min)
    if scope.has_version(needed):
        return replace(fix, version_min=needed)
    title, own = FORMATS[scope.config.program].title, describe_version(scope.config)
    note = f"The settings against this need {title} {needed} or later, and your image has {own}. Update the image first."
    return Fix(fix.name, fix.scenarios, fix.cause, note=note, version_min=needed)
