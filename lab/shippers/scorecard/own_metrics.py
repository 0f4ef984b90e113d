"""Checks whether a team would have known of a loss from the shipper's own metrics.

The lab scrapes each shipper during a scenario. A shipper *admits* a loss if its counters of lost
lines rose. If they did not, a counter of errors or retries may at least serve as a warning.
"""

from collections.abc import Sequence
from typing import Literal

from pydantic import Field

from lab.checkers.result import VerdictPart
from lab.shippers.metrics import METRICS, series_selector
from lab.shippers.results import PlannedShipper, Scrape

ADMITTED_SHARE_MIN = 0.5
"""Counters need only show this share of a loss, because they also count other pods' lines."""


class MetricsAnswer(VerdictPart):
    """Says whether a team would have known of a loss from the shipper's own metrics."""

    admitted: Literal["yes", "partly", "no", "unknown"]
    sentence: str
    alert_on: str | None = Field(
        None, description="the metric that showed the loss or the trouble, if one did"
    )


def check_own_metrics(
    shipper: PlannedShipper, scrapes: Sequence[Scrape], missing: int
) -> MetricsAnswer:
    """Compare the scrapes of one shipper in one scenario with the lines that went missing there."""
    metrics = METRICS.get(shipper.program)
    if metrics is None:
        sentence = "The lab cannot read the metrics of this program."
        return MetricsAnswer(admitted="unknown", sentence=sentence)
    if not shipper.has_metrics:
        return MetricsAnswer(admitted="no", sentence="No: the config does not turn its metrics on.")
    if len(scrapes) < 2:  # A rise needs two readings.
        sentence = "Its metrics did not answer at the pod's address."
        return MetricsAnswer(admitted="unknown", sentence=sentence)

    rises = {name: _increase(scrapes, name) for name in (*metrics.losses, *metrics.warnings)}
    risen_losses = [name for name in metrics.losses if rises[name]]
    if risen_losses:
        counter = max(risen_losses, key=lambda name: rises[name])
        is_covered = sum(rises[name] for name in metrics.losses) >= ADMITTED_SHARE_MIN * missing
        admitted: Literal["yes", "partly"] = "yes" if is_covered else "partly"
        sentence = f"{admitted.title()}: {counter} rose by {rises[counter]:,.0f}. Alert on it."
        return MetricsAnswer(admitted=admitted, sentence=sentence, alert_on=counter)

    for warning in metrics.warnings:
        if rises[warning]:
            rise = f"{series_selector(warning)} rose by {rises[warning]:,.0f}"
            sentence = f"No metric counted a lost line. {rise}, so alert on that as a warning."
            return MetricsAnswer(admitted="no", sentence=sentence, alert_on=warning)

    sentence = "No: none of the metrics that the lab read showed a drop, an error or a retry."
    return MetricsAnswer(admitted="no", sentence=sentence)


def _increase(scrapes: Sequence[Scrape], name: str) -> float:
    """Return how far a metric rose above its first value, across restarts of the shipper."""
    # A counter starts at 0 in every later process, so the peaks of the processes add up.
    peaks: dict[str, float] = {}
    for scrape in scrapes:
        peaks[scrape.process] = max(peaks.get(scrape.process, 0.0), scrape.values.get(name, 0.0))
    return sum(peaks.values()) - scrapes[0].values.get(name, 0.0)
