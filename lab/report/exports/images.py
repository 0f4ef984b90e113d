"""Exports the overview of a run as an image."""

from importlib.resources import files

import resvg_py

from lab.core.errors import Refused
from lab.report.exports.stored import ExportedFiles, StoredRun
from lab.report.run.overview import Overview
from lab.report.run.overview_image import render_overview_svg

PNG_SCALE = 2
"""At twice the size of the SVG image, the text is sharp on a slide and in print."""


def export_svg(run: StoredRun) -> ExportedFiles:
    """Return `overview.svg`. Raise `Refused` if the run has measured nothing to draw."""
    return {"overview.svg": _draw_overview(run).encode()}


def export_png(run: StoredRun) -> ExportedFiles:
    """Return `overview.png`. Raise `Refused` if the run has measured nothing to draw."""
    # The font comes as a package, because a server may have none.
    fonts = str(files("font_source_sans_pro") / "files")
    png = resvg_py.svg_to_bytes(svg_string=_draw_overview(run), zoom=PNG_SCALE, font_dirs=[fonts])
    return {"overview.png": bytes(png)}


def _draw_overview(run: StoredRun) -> str:
    overview = Overview.of_judged_run(run.history, run.verdict)
    if not overview.rows:
        cause = "it ended before anything was measured"
        raise Refused(f"draw the overview of {run.name}", cause, "choose another run")
    return render_overview_svg(overview, run.verdict)
