"""Renders the Jinja templates of all pages.

Styles, scripts and the data of the charts are embedded, so that a page is one file that works
offline. The same input gives the same bytes.
"""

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
    "styles/page.css",
    "styles/parts.css",
    "styles/overview.css",
    "styles/pod_moves.css",
    "styles/small.css",
    "styles/board.css",
    "styles/folds.css",
)
SCRIPT_FILES = (
    "vendor/uplot.min.js",
    "scripts/format.js",
    "scripts/lines.js",
    "scripts/plot.js",
    "scripts/charts.js",
    "scripts/controls.js",
    "scripts/numbers.js",
    "scripts/log.js",
    "scripts/folds.js",
    "scripts/save.js",
    "scripts/fit.js",
)


def template_environment(*own_folders: Path) -> jinja2.Environment:
    """Return an environment that looks for templates in these folders, and then in this package."""
    environment = jinja2.Environment(
        loader=jinja2.FileSystemLoader([*own_folders, TEMPLATE_FOLDER]),
        autoescape=True,
        auto_reload=False,
        trim_blocks=True,
        lstrip_blocks=True,
        undefined=jinja2.StrictUndefined,
    )
    for name in ("number", "offset", "seconds", "pluralize", "phase_label"):
        environment.globals[name] = getattr(formatting, name)
    return environment


_JINJA_ENVIRONMENT = template_environment()


def render_template(name: str, chart_data: dict[str, Any] | None, **context: Any) -> str:
    """Render a template of this package. `chart_data` is None for a page without charts."""
    return render_with(_JINJA_ENVIRONMENT.get_template(name), chart_data, context)


def render_with(
    template: jinja2.Template,
    chart_data: dict[str, Any] | None,
    context: Mapping[str, Any],
    own_css: str = "",
) -> str:
    """Render a template with the styles of all pages, and with the scripts if it has charts."""
    # The JSON stands in a script element, which a "</script>" in one of its strings would end.
    chart_json = json.dumps(chart_data, separators=(",", ":")).replace("<", "\\u003c")
    css = "".join(_read_asset(name) for name in STYLE_SHEET_FILES) + own_css

    scripts = []
    if chart_data is not None:
        scripts = [_read_asset(name) for name in SCRIPT_FILES]

    return template.render(chart_data=chart_json, css=css, scripts=scripts, **context)


@cache
def _read_asset(name: str) -> str:
    return (TEMPLATE_FOLDER / name).read_text(encoding="utf-8")
