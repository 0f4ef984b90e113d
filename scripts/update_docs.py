"""Updates the generated parts of the manual: `.venv/bin/python scripts/update_docs.py`.

A page marks such a part with two comments, and the first names the generator and its argument:

    <!-- lab:sweep runtime -->
    ...
    <!-- end -->

The generated Markdown is stored between them, so that code hosts show it too. A test fails if a
part is out of date. The generators are in scripts/manual.
"""

import re
from collections.abc import Callable, Mapping
from pathlib import Path

from lab.core.paths import project
from scripts.manual import commands, examples, fields, fixes_table, small_tables, sweep_table

GENERATED_PART = re.compile(
    r"^(?P<opening><!-- lab:(?P<name>\w+) ?(?P<argument>[^\n]*?) -->)\n.*?^<!-- end -->$",
    re.MULTILINE | re.DOTALL,
)

GENERATORS_WITH_ARGUMENT: Mapping[str, Callable[[str], str]] = {
    "fixes": fixes_table.render,
    "scorecard": examples.scorecard_block,
    "sweep": sweep_table.render,
}
GENERATORS_WITHOUT_ARGUMENT: Mapping[str, Callable[[], str]] = {
    "commands": commands.render,
    "doubts": small_tables.doubts_table,
    "fields": fields.render,
    "pairs": small_tables.tried_pairs_table,
    "patch": examples.patch_block,
    "timers": small_tables.timers_table,
}


def manual_pages() -> list[Path]:
    """Return the README and every page of the documentation."""
    pages = sorted((project() / "docs").rglob("*.md"))
    return [project() / "README.md", *pages]


def regenerate_parts(text: str) -> str:
    """Return the text of a page with its generated parts up to date."""

    def regenerate(part: re.Match[str]) -> str:
        markdown = generate_part(part["name"], part["argument"])
        return f"{part['opening']}\n\n{markdown}\n\n<!-- end -->"

    return GENERATED_PART.sub(regenerate, text)


def generate_part(name: str, argument: str = "") -> str:
    """Return the Markdown of one generated part. An unknown name raises KeyError."""
    if name in GENERATORS_WITH_ARGUMENT:
        return GENERATORS_WITH_ARGUMENT[name](argument)
    return GENERATORS_WITHOUT_ARGUMENT[name]()


def main() -> None:
    """Rewrite every page in place."""
    for page in manual_pages():
        text = page.read_text(encoding="utf-8")
        page.write_text(regenerate_parts(text), encoding="utf-8")


if __name__ == "__main__":
    main()
