"""Provides what `lab serve` shows of a run in progress, or of a replayed one.

`growing_run` follows the history, `live_page` answers browsers, and `live_metrics` answers
Prometheus. `recording` renders a stored run at any moment, and `player` serves that to browsers.
The HTTP server itself is not part of this package.
"""
