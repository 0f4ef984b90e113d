"""Renders page templates with embedded styles and scripts, so that pages work offline."""

import json
from functools import cache
from pathlib import Path
from typing import Any

import jinja2

from lab.core import formatting

FOLDER = Path(__file__).parent / "templates"
STYLES = ("vendor/uplot.min.css", "page.css", "parts.css", "small.css", "board.css")
SCRIPTS = ("vendor/uplot.min.js", "charts.js", "controls.js", "numbers.js", "log.js")


_TEMPLATES = jinja2.Environment(
    loader=jinja2.FileSystemLoader(FOLDER),
    autoescape=True,
    auto_reload=False,
    trim_blocks=True,
    lstrip_blocks=True,
    undefined=jinja2.StrictUndefined,
)


def fill(name: str, chart_data: dict[str, Any] | None, **context: Any) -> str:
    """Render the template `name`. `chart_data` is None for a page without charts. The output is deterministic."""
    return _TEMPLATES.get_template(name).render(
        chart_data=json.dumps(chart_data, separators=(",", ":")).replace("<", "\\u003c"),
        css=_styles(),
        scripts=[] if chart_data is None else list(map(_text, SCRIPTS)),
        **{name: getattr(formatting, name) for name in ("number", "seconds", "pluralize")},
        **context,
    )


@cache
def _styles() -> str:
    return "".join(map(_text, STYLES))


@cache
def _text(name: str) -> str:
    return (FOLDER / name).read_text(encoding="utf-8")
