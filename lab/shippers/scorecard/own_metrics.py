"""Checks whether a shipper's own metrics admitted a loss that the lab has counted."""

from collections.abc import Sequence
from typing import Literal

from pydantic import Field

from lab.checkers.result import VerdictPart
from lab.shippers.metrics import METRICS, series_selector
from lab.shippers.results import PlannedShipper, Scrape

ADMITTED_SHARE_MIN = 0.5
"""A counter admits a loss if it shows this share of it. It cannot be exact, because it also counts other pods' lines."""


class MetricsAnswer(VerdictPart):
    """Says whether a team would have known of a loss from the shipper's own metrics."""

    admitted: Literal["yes", "partly", "no", "unknown"]
    sentence: str
    alert_on: str | None = Field(None, description="the metric that showed the loss or the trouble, if one did")


def check_own_metrics(shipper: PlannedShipper, scrapes: Sequence[Scrape], missing: int) -> MetricsAnswer:
    """Compare the scrapes of one shipper in one scenario with the number of lines that went missing there."""
    if (metrics := METRICS.get(shipper.program)) is None:
        return MetricsAnswer(admitted="unknown", sentence="The lab cannot read the metrics of this program.")
    if not shipper.has_metrics:
        return MetricsAnswer(admitted="no", sentence="No: the config does not turn its metrics on.")
    if len(scrapes) < 2:
        return MetricsAnswer(admitted="unknown", sentence="Its metrics did not answer at the pod's address.")
    rises = {name: _rise(scrapes, name) for name in (*metrics.losses, *metrics.warnings)}
    if counter := max((name for name in metrics.losses if rises[name]), key=rises.__getitem__, default=None):
        is_whole = sum(rises[name] for name in metrics.losses) >= ADMITTED_SHARE_MIN * missing
        sentence = f"{'Yes' if is_whole else 'Partly'}: {counter} rose by {rises[counter]:,.0f}. Alert on it."
        return MetricsAnswer(admitted="yes" if is_whole else "partly", sentence=sentence, alert_on=counter)
    if warning := next((name for name in metrics.warnings if rises[name]), None):
        sentence = (
            f"No metric counted a lost line. {series_selector(warning)} rose by {rises[warning]:,.0f}, so alert on that as a warning."
        )
        return MetricsAnswer(admitted="no", sentence=sentence, alert_on=warning)
    return MetricsAnswer(admitted="no", sentence="No: none of the metrics that the lab read showed a drop, an error or a retry.")


def _rise(scrapes: Sequence[Scrape], name: str) -> float:
    """Return how far a metric rose above its first value. It starts at 0 in every later process."""
    peaks: dict[str, float] = {}
    for scrape in scrapes:
        peaks[scrape.process] = max(peaks.get(scrape.process, 0.0), scrape.values.get(name, 0.0))
    return sum(peaks.values()) - scrapes[0].values.get(name, 0.0)
