"""Renders the HTML pages of shipper tests and fixes.

The Jinja templates are in the folder next to this file, and build on those of `lab.report`.
"""

from pathlib import Path
from typing import Any

from lab.report.template import render_with, template_environment

_FOLDER = Path(__file__).parent / "templates"
_ENVIRONMENT = template_environment(_FOLDER)


def render_template(name: str, chart_data: dict[str, Any] | None = None, **context: Any) -> str:
    """Render a template of this package, like `lab.report.template.render_template`."""
    css = (_FOLDER / "scorecard.css").read_text(encoding="utf-8")
    return render_with(_ENVIRONMENT.get_template(name), chart_data, context, css)
