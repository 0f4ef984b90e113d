"""Checks the manual's links, and the examples that are more than a command."""

import re

import pytest
from pages import FENCED, blocks, code_guides, spans

from lab.core.paths import project
from lab.report.sweep.proportions import format_count
from scripts.manual.stored_sweeps import stored_sweep
from scripts.update_docs import manual_pages

DOCS = project() / "docs"
PAGE_PATH = re.compile(r"(?<![\w/])(?:docs|lab)/[\w/-]+\.md")
"""Matches a page's path from the repository's root, but not the end of a web address."""
FIRST_PAGES = [
    project() / "README.md",
    *sorted((DOCS / "start").glob("*.md")),
    *sorted(DOCS.glob("*/tutorial.md")),
]


def anchors(page):
    headings = re.findall(
        r"^#+ (.*)", FENCED.sub("", page.read_text(encoding="utf-8")), re.MULTILINE
    )
    return {re.sub(r"[^\w -]", "", heading).lower().replace(" ", "-") for heading in headings}


@pytest.mark.parametrize(
    "page", [*manual_pages(), *code_guides()], ids=lambda page: str(page.relative_to(project()))
)
def test_every_link_leads_to_a_file_and_a_heading(page) -> None:
    broken = []
    for path, anchor in re.findall(
        r"\]\((?!https?:)([^)#]*)#?([^)]*)\)", FENCED.sub("", page.read_text(encoding="utf-8"))
    ):
        target = page.parent / path if path else page
        if not target.exists() or (anchor and anchor not in anchors(target)):
            broken.append(f"{path}#{anchor}")
    assert broken == []


def test_the_pages_that_the_code_and_the_manual_name_exist() -> None:
    sources = [
        file
        for folder in ("lab", "images", "scripts")
        for file in (project() / folder).rglob("*.py")
    ]
    named = {
        page
        for file in [*sources, *manual_pages(), *code_guides()]
        for page in PAGE_PATH.findall(file.read_text(encoding="utf-8"))
    }
    assert named
    assert [page for page in named if not (project() / page).exists()] == []


@pytest.mark.parametrize("page", FIRST_PAGES, ids=lambda page: page.name)
def test_no_command_in_the_readme_or_a_tutorial_has_more_than_one_setting(page) -> None:
    commands = [*spans(page), *(command for block in blocks(page) for command in block.commands)]
    assert [command for command in commands if command.count("--set") > 1] == []


def test_the_manual_gives_each_count_the_interval_that_a_sweep_prints() -> None:
    pattern = re.compile(r"(\d+) of (\d+) [a-z ]*\((?:95 % interval: )?([\d.]+ to [\d.]+ %)\)")
    counts = [
        found.groups()
        for page in manual_pages()
        for found in pattern.finditer(page.read_text(encoding="utf-8"))
    ]
    assert counts
    assert [f"{count} of {total} ({interval})" for count, total, interval in counts] == [
        format_count(int(count), int(total)) for count, total, _ in counts
    ]


@pytest.mark.parametrize("name", sorted(file.stem for file in (DOCS / "sweeps").glob("*.csv")))
def test_the_variants_of_a_published_sweep_had_equal_caps_or_sized_their_nodes_at_an_equal_multiple_in_each_round(
    name,
) -> None:
    first, *others = stored_sweep(name).values()
    assert all(run["app_cap_cores"] for run in first)
    assert others
    for runs in others:
        for control, run in zip(first, runs, strict=True):
            column = "asked_multiple" if run["caps_fixed"] == "false" else "app_cap_cores"
            assert run[column] == control[column]


def test_the_first_screen_of_the_readme_starts_the_lab_and_runs_the_cascade_and_the_tests() -> None:
    readme = project() / "README.md"
    assert blocks(readme)[0].commands[1:] == [
        "make setup",
        'export PATH="$PWD/.venv/bin:$PATH"',
        "lab example --open",
        "make lab-up",
        "make cascade",
        "lab run cascade --fix kubelet-weight --stop-early",
        "make test",
    ]
    assert len(readme.read_text(encoding="utf-8").split("\n## ")[0].splitlines()) <= 24


def test_the_readme_leads_to_every_page() -> None:
    readme = (project() / "README.md").read_text(encoding="utf-8")
    assert [
        page for page in manual_pages()[1:] if f"]({page.relative_to(project())})" not in readme
    ] == []


def test_the_manual_has_at_most_150_kb_without_its_generated_pages() -> None:
    generated = {DOCS / "reference" / name for name in ("commands.md", "doubts.md", "fields.md")}
    pages = [page for page in manual_pages() if page not in generated]
    assert sum(page.stat().st_size for page in pages) <= 150_000
