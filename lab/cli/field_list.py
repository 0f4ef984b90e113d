"""Prints the fields of an experiment for `lab experiments fields`: in brief, in full, or as JSON.

Every experiment has the general fields, such as `workload.pods`. Each kind of fault and action has
further fields, and so has a limit. The full list gives each of these its own section.
"""

from collections.abc import Iterator
from dataclasses import dataclass

from rich.markup import escape
from rich.table import Table

from lab.core.formatting import unwrap
from lab.experiments.fields import FieldDoc, action_fields, all_fields, fault_fields, limit_fields
from lab.experiments.limits import Limit
from lab.faults.table import FAULTS, OPERATOR_ACTIONS
from lab.live.console import LabConsole

PIPED_OUTPUT_COLUMNS = 10_000
"""Output into a pipe is this wide, which keeps each field on one line for grep."""


@dataclass(frozen=True, slots=True)
class _Section:
    """Holds the fields under one heading. The section of the general fields has no heading."""

    fields: list[FieldDoc]
    heading: str = ""
    description: str = ""


def print_overview(console: LabConsole) -> None:
    """Print only names: of the general fields by group, and of the faults and actions."""
    names_by_group: dict[str, list[str]] = {}
    for field in all_fields():
        group, _, name = field.path.rpartition(".")
        names_by_group.setdefault(group, []).append(name)

    for group, names in names_by_group.items():
        label = f"{group}.*" if group else "fields"
        console.text(f"{label}: {', '.join(names)}")
    console.text(f"faults: {', '.join(FAULTS)}")
    console.text(f"actions: {', '.join(OPERATOR_ACTIONS)}")

    command = "lab experiments fields --verbose | grep pods"
    console.next_steps((command, "read the allowed values, defaults and descriptions"))


def print_as_table(console: LabConsole) -> None:
    """Print every field with its allowed values, its default and its description."""
    table = _build_table()
    if console.rich.is_interactive:
        console.rich.print(table, soft_wrap=False)
        return

    wide_options = console.rich.options.update(width=PIPED_OUTPUT_COLUMNS)
    for segments in console.rich.render_lines(table, wide_options, pad=False):
        console.line("".join(segment.text for segment in segments).rstrip())


def print_as_json(console: LabConsole) -> None:
    """Print the rows of the table as one flat list, without the headings."""
    entries = []
    for section in _sections():
        entries += [_json_entry(field) for field in section.fields]
    console.rich.print_json(data=entries)


def _json_entry(field: FieldDoc) -> dict[str, str]:
    return {
        "field": field.path,
        "allowed": field.allowed,
        "default": field.default,
        "description": field.description,
    }


def _build_table() -> Table:
    table = Table("field", "allowed", "default", "description", box=None, pad_edge=False)
    name_column, *text_columns = table.columns
    name_column.no_wrap = True
    for column in text_columns:
        column.overflow = "fold"

    for section in _sections():
        if section.heading:
            table.add_section()
            table.add_row(section.heading, "", "", section.description, style="bold")
        for field in section.fields:
            cells = (field.path, field.allowed, field.default or "required", field.description)
            table.add_row(*map(escape, cells))
    return table


def _sections() -> Iterator[_Section]:
    yield _Section(all_fields())

    # The field that names the fault is left out, because the heading has that name.
    for name, fault in FAULTS.items():
        fields = [field for field in fault_fields(name) if field.path != "faults.N.fault"]
        yield _Section(fields, name, unwrap(fault.__doc__))

    for name, action in OPERATOR_ACTIONS.items():
        yield _Section(action_fields(name), name, unwrap(action.__doc__))
    yield _Section(limit_fields(), "a limit", unwrap(Limit.__doc__))
