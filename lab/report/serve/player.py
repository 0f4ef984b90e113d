"""Serves a recording with the controls of a player.

The browser keeps the time, and asks for the frame of each moment that it shows; see `player.js`.
A *moment* is in seconds from the zero of the recording's track, as the page and its address show
it. The server keeps no state for a viewer.
"""

import json

from lab.report.serve.live_page import HTML_CONTENT_TYPE, JSON_CONTENT_TYPE, HttpReply
from lab.report.serve.recording import Recording, Track
from lab.report.template import render_template

SPEEDS = (1.0, 2.0, 5.0, 10.0, 20.0, 60.0)
"""The player offers these speeds, and the one in its address."""
MOMENT_DECIMALS = 4
"""A history has its times to this precision."""


def player_page(recording: Recording, speed: float, moment_s: float | None) -> HttpReply:
    """Return the page, which waits at `moment_s`, or without one plays from the begin."""
    track = recording.track
    begin_s = _moment_s(track, track.axis.begin_s)
    end_s = _moment_s(track, track.axis.end_s)
    shown_s = begin_s if moment_s is None else min(max(moment_s, begin_s), end_s)

    overview_s = None
    if track.overview:
        overview_s = [_moment_s(track, track.overview.begin_s), end_s]
    settings = {
        "begin_s": begin_s,
        "end_s": end_s,
        "overview_s": overview_s,
        "at_s": shown_s,
        "is_playing": moment_s is None,
        "frame": recording.frame(run_time_s(track, shown_s)),
    }
    player = render_template(
        "run/player.html.j2",
        None,
        settings=settings,
        track=track,
        marks=[(mark, _moment_s(track, mark.at_s)) for mark in track.marks],
        speed=speed,
        speeds=sorted({*SPEEDS, speed}),
    )

    content, body_end, rest = recording.page.rpartition("</body>")
    page = content + player + body_end + rest
    return HttpReply(200, HTML_CONTENT_TYPE, page.encode(errors="replace"))


def player_frame(recording: Recording, moment_s: float) -> HttpReply:
    """Return the parts of the page at a moment."""
    frame = recording.frame(run_time_s(recording.track, moment_s))
    return HttpReply(200, JSON_CONTENT_TYPE, json.dumps({"frame": frame}).encode())


def run_time_s(track: Track, moment_s: float | None) -> float:
    """Return a moment's time on the run clock, within the track. None stands for its begin."""
    axis = track.axis
    if moment_s is None:
        return axis.begin_s

    # Whatever the rounding did, an event must have happened at its own moment.
    at_s = axis.origin_s + moment_s + 0.1**MOMENT_DECIMALS / 2
    return min(max(at_s, axis.begin_s), axis.end_s)


def _moment_s(track: Track, at_s: float) -> float:
    return round(at_s - track.axis.origin_s, MOMENT_DECIMALS)
