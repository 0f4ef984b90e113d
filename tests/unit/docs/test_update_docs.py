"""Checks that the generated parts of the manual match the code."""

from pathlib import Path

import pytest

from lab.core.paths import project
from scripts.update_docs import manual_pages, regenerate_parts


@pytest.mark.parametrize("page", manual_pages(), ids=lambda page: str(page.relative_to(project())))
def test_a_page_is_up_to_date(page: Path) -> None:
    text = page.read_text(encoding="utf-8")
    assert regenerate_parts(text) == text, "run .venv/bin/python scripts/update_docs.py"
