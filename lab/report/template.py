"""Renders page templates with embedded styles and scripts, so that pages work offline."""

import json
from collections.abc import Mapping
from functools import cache
from pathlib import Path
from typing import Any

import jinja2

from lab.core import formatting

TEMPLATE_FOLDER = Path(__file__).parent / "templates"
STYLE_SHEET_FILES = (
    "vendor/uplot.min.css",
    "page.css",
    "parts.css",
    "overview.css",
    "pod_moves.css",
    "small.css",
    "board.css",
    "scorecard.css",
)
SCRIPT_FILES = ("vendor/uplot.min.js", "charts.js", "controls.js", "numbers.js", "log.js", "folds.js")


def template_environment(*own_folders: Path) -> jinja2.Environment:
    """Return an environment with the templates of these folders, and those of this package."""
    environment = jinja2.Environment(
        loader=jinja2.FileSystemLoader([*own_folders, TEMPLATE_FOLDER]),
        autoescape=True,
        auto_reload=False,
        trim_blocks=True,
        lstrip_blocks=True,
        undefined=jinja2.StrictUndefined,
    )
    environment.globals |= {name: getattr(formatting, name) for name in ("number", "offset", "seconds", "pluralize", "phase_label")}
    return environment


_JINJA_ENVIRONMENT = template_environment()


def render_template(name: str, chart_data: dict[str, Any] | None, **context: Any) -> str:
    """Render the template `name`. `chart_data` is None for a page without charts. The output is deterministic."""
    return render_with(_JINJA_ENVIRONMENT.get_template(name), chart_data, context)


def render_with(template: jinja2.Template, chart_data: dict[str, Any] | None, context: Mapping[str, Any]) -> str:
    """Render a template with the styles and scripts of all pages."""
    return template.render(
        chart_data=json.dumps(chart_data, separators=(",", ":")).replace("<", "\\u003c"),
        css="".join(map(_read_asset, STYLE_SHEET_FILES)),
        scripts=[] if chart_data is None else list(map(_read_asset, SCRIPT_FILES)),
        **context,
    )


@cache
def _read_asset(name: str) -> str:
    return (TEMPLATE_FOLDER / name).read_text(encoding="utf-8")
