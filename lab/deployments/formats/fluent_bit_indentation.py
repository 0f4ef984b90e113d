"""Checks the indentation of Fluent Bit's classic format, as its own parser does.

The first indented line of a file sets the indentation, which all later lines must repeat or
double. The rules are those of src/config_format/flb_cf_fluentbit.c in Fluent Bit's source.
"""

from lab.core.formatting import pluralize
from lab.deployments.formats.text import TextFile, mistake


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
