"""Draws the overview of a run as one SVG image, for a review or a slide.

The page lets the browser lay out the overview, which an image cannot do. So this module stacks the
same rows in pixels, and `overview.svg.j2` draws them. The image uses only plain shapes and
attributes, because office programs ignore style sheets. Its colours are the page's light ones.
"""

import base64
import re
import textwrap
from dataclasses import dataclass
from functools import cache

from lab.checkers.verdict import Verdict
from lab.core.formatting import strip_invalid_xml_characters
from lab.report.folder import name_fixes, name_run
from lab.report.run.outcome import headline
from lab.report.run.overview import Overview, Row
from lab.report.template import TEMPLATE_FOLDER, render_template

WIDTH_PX = 1200
MARGIN_PX = 24
TRACK_LEFT_PX = 350
TRACK_WIDTH_PX = WIDTH_PX - TRACK_LEFT_PX - MARGIN_PX - 10

_HEADLINE_LINE_PX = 28
_PERIOD_PX = 20
_SUBJECT_LINE_PX = 17
_ROW_PADDING_PX = 7
_STRIP_PX = 12
_STRIP_PX_BY_ROW = {"requests": 28, "action": 22}
_STRIP_GAP_PX = 3
_CURVE_PX = 36
_CURVE_PX_BY_ROW = {"gossip": 56, "consul": 68, "limit": 68, "nodes": 90}

_HEADLINE_CHARACTERS = 88
_REALISM_CHARACTERS = 160
_FIGURE_CHARACTERS = 26
_SUBJECT_CHARACTERS = 36
"""This many characters fit into a line, even in a wide font such as DejaVu Sans."""

_COLOUR_VARIABLE = re.compile(r"--([\w-]+): (#[0-9a-f]{6})")


@dataclass(frozen=True, slots=True)
class Lane:
    """Places a row of the overview. All sizes are in pixels, and all but `top` count from `top`.

    Args:
        texts: each line on the left, with its kind: "title", "figure" or "note".
        strip_tops: where each strip of the row begins.
    """

    row: Row
    top: int
    height: int
    texts: list[tuple[str, str]]
    strip_tops: list[int]
    strip_height: int
    curve_top: int
    curve_height: int


@dataclass(frozen=True, slots=True)
class EmbeddedImage:
    """Holds the image as a data URL, and the name under which a browser saves it."""

    url: str
    file_name: str


def embed_overview_svg(overview: Overview, verdict: Verdict) -> EmbeddedImage:
    """Return the image for a page. Its name is like `incident-2027-01-09-0635-overview.svg`."""
    svg = render_overview_svg(overview, verdict)
    url = f"data:image/svg+xml;base64,{base64.b64encode(svg.encode()).decode()}"

    header = overview.history.header
    minute = (header.get("started_utc") or "")[:16].replace("T", " ").replace(":", "")
    words = re.findall(r"\w+", f"{name_run(header.fields)} {minute} overview")
    return EmbeddedImage(url, "-".join(words) + ".svg")


def render_overview_svg(overview: Overview, verdict: Verdict) -> str:
    """Return the image, with the run's name and its headline. The same run gives the same bytes."""
    header = overview.history.header
    caption = f"Cascade Lab: {name_run(header.fields)}"
    if started := header.get("started_utc"):
        caption += f", {started[:16].replace('T', ' ')} UTC"
    headlines = textwrap.wrap(headline(verdict, name_fixes(header.fields)), _HEADLINE_CHARACTERS)
    realism = textwrap.wrap(overview.realism, _REALISM_CHARACTERS)

    realism_top = MARGIN_PX + _ROW_PADDING_PX * 2 + _HEADLINE_LINE_PX * len(headlines)
    periods_top = realism_top + _SUBJECT_LINE_PX * (len(realism) + 1)
    lanes_top = periods_top + _PERIOD_PX * (len(overview.periods) + 1)  # The times come last.
    lanes = []
    bottom = lanes_top
    for row in overview.all_rows:
        lanes.append(_place_row(row, bottom))
        bottom += lanes[-1].height

    svg = render_template(
        "run/overview.svg.j2",
        None,
        overview=overview,
        caption=caption,
        headlines=headlines,
        realism=realism,
        lanes=lanes,
        colours=_light_colours(),
        px={
            "width": WIDTH_PX,
            "margin": MARGIN_PX,
            "left": TRACK_LEFT_PX,
            "track": TRACK_WIDTH_PX,
            "headline": _HEADLINE_LINE_PX,
            "period": _PERIOD_PX,
            "line": _SUBJECT_LINE_PX,
            "realism_top": realism_top,
            "periods_top": periods_top,
            "lanes_top": lanes_top,
            "bottom": bottom,
        },
    )
    return strip_invalid_xml_characters(svg)


def _place_row(row: Row, top: int) -> Lane:
    texts = [("title", line) for line in textwrap.wrap(row.title, _SUBJECT_CHARACTERS)]
    figure = row.figure or "not judged"
    texts += [("figure", line) for line in textwrap.wrap(figure, _FIGURE_CHARACTERS)]
    texts += [("note", line) for line in textwrap.wrap(row.note, _SUBJECT_CHARACTERS)]

    strip_height = _STRIP_PX_BY_ROW.get(row.name, _STRIP_PX)
    strips_height = len(row.strips) * (strip_height + _STRIP_GAP_PX)
    curve_height = _CURVE_PX_BY_ROW.get(row.name, _CURVE_PX) if row.curve else 0
    if row.strips and row.curve:
        strips_height += _ROW_PADDING_PX  # The label of the scale's top needs this room.

    drawing_height = strips_height + curve_height
    height = max(drawing_height, len(texts) * _SUBJECT_LINE_PX) + 2 * _ROW_PADDING_PX
    drawing_top = (height - drawing_height) // 2
    strip_tops = [
        drawing_top + index * (strip_height + _STRIP_GAP_PX) for index in range(len(row.strips))
    ]
    curve_top = drawing_top + strips_height
    return Lane(row, top, height, texts, strip_tops, strip_height, curve_top, curve_height)


@cache
def _light_colours() -> dict[str, str]:
    """Return the colours of the page's style sheet by name. Its first rule has the light ones."""
    css = (TEMPLATE_FOLDER / "styles/page.css").read_text(encoding="utf-8")
    first_rule, _, _ = css.partition("}")
    return dict(_COLOUR_VARIABLE.findall(first_rule))
