"""Renders the result of a run as it is printed."""

from lab.report.run.result_screen import ResultScreen


def result_text(history, verdict, effect=None, room=30, **layout):
    """Return the printed result, with plain spaces. `layout` is passed to `ResultScreen`."""
    lines = ResultScreen(history, verdict, effect, **layout).lines(room)
    return "\n".join("".join(text for text, _ in line) for line in lines).replace("\u00a0", " ")
