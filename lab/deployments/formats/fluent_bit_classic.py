"""Parses the lines of Fluent Bit's classic format, for reading a config and for editing it.

A line is a header such as `[INPUT]`, a command such as `@SET`, or a setting. The first indented
line of a file sets the indentation, which all later lines must repeat or double. The rules are
those of src/config_format/flb_cf_fluentbit.c in Fluent Bit's source.
"""

import re
from dataclasses import dataclass

from lab.core.formatting import pluralize
from lab.deployments.formats.text import TextFile, mistake

PIPELINE_KINDS = ("input", "filter", "output")
"""In the YAML form, the sections of these kinds are below the key `pipeline`."""

_HEADER = re.compile(r"\s*\[(?P<kind>\w+)\]\s*(?:#.*)?")
_PARTS = re.compile(r"(\s*)((?:\{\{[^{}]*\}\}|\S)+)(\s*)(.*)", re.DOTALL)
"""The key ends at the first space outside a template's `{{ ... }}`."""


@dataclass(frozen=True, slots=True, repr=False)
class ClassicLine:
    """Holds a line that reads `indent + key + gap + value + trailing`.

    `kind` is "input" for the header `[INPUT]`, and None for a line that is no header.
    """

    line_index: int
    kind: str | None
    indent: str
    key: str
    gap: str
    value: str
    trailing: str

    @property
    def prefix(self) -> str:
        """Return the text to write before a value of this key."""
        return self.indent + self.key + (self.gap or " ")

    @property
    def included(self) -> str | None:
        """Return the path of an `@INCLUDE`."""
        return self.value if self.key.upper() == "@INCLUDE" else None

    @property
    def variable(self) -> tuple[str, str] | None:
        """Return the name and the value of a `@SET`."""
        name, _, value = self.value.partition("=")
        return (name.strip(), value.strip()) if self.key.upper() == "@SET" else None


def parse_line(line_index: int, text: str) -> ClassicLine | None:
    """Return the parts of a line, or None if it is empty or a comment."""
    parts = _PARTS.match(text)
    if not parts or parts[2].startswith("#"):
        return None

    indent, key, gap, rest = parts.groups()
    value = rest.rstrip()
    header = _HEADER.fullmatch(text)
    kind = header["kind"].lower() if header else None
    return ClassicLine(line_index, kind, indent, key, gap, value, rest.removeprefix(value))


def check_indentation(file: TextFile) -> None:
    """Refuse a file at which Fluent Bit would exit. Each included file has its own indentation.

    Raises:
        Refused: a line is indented in another way than the first indented line, or has tabs
            in place of the space after its key.
    """
    expected = ""
    first_number = 0
    for number, raw_line in enumerate(file.text.split("\n"), 1):
        line = raw_line.removesuffix("\r")
        content = line.lstrip(" \t")
        indent = line.removesuffix(content)
        if not indent:  # Indented comments and lines with only spaces count like settings.
            continue

        _check_indented_line(content, file.at(number))
        if not expected:
            expected = indent
            first_number = number

        # Twice the indentation is meant for the settings of a group, but is accepted anywhere.
        # Its second half may be any mix of tabs and spaces.
        is_doubled = indent.startswith(expected) and len(indent) == 2 * len(expected)
        if indent != expected and not is_doubled:
            raise mistake(
                file.at(number),
                f"this line is indented with {_describe(indent)}, and line {first_number} with "
                f"{_describe(expected)}, so Fluent Bit does not start",
                "indent all lines of the file alike, including comments and blank lines; "
                "in a chart's values, use the same indentation as its defaults",
            )


def _check_indented_line(content: str, place: str) -> None:
    """Refuse an indented [SECTION], and a key that only tabs separate from its value."""
    if " " in content or content.startswith("#"):
        return

    if content.startswith("["):
        cause = "this [SECTION] is indented, so Fluent Bit does not start"
        raise mistake(place, cause, "remove the indentation before it")
    if "\t" in content:
        cause = "only tabs separate the key from the value, so Fluent Bit does not start"
        raise mistake(place, cause, "put a space between them")


def _describe(indent: str) -> str:
    """Return a phrase such as "1 tab and 2 spaces"."""
    parts = []
    if tabs := indent.count("\t"):
        parts.append(pluralize(tabs, "tab"))
    if spaces := indent.count(" "):
        parts.append(pluralize(spaces, "space"))
    return " and ".join(parts)
