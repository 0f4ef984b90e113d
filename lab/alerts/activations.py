"""Applies `for` and `keep_firing_for` to the times at which an alert's expression had a series.

Prometheus applies them only to the present, and the version on conda-forge lacks the second one.
The source of the steps is AlertingRule.Eval in rules/alerting.go of Prometheus.
"""

from collections.abc import Container, Sequence
from dataclasses import dataclass


@dataclass
class Activation:
    """Holds when one series became pending, was last seen, ended, and fired if it did."""

    begin_s: float
    last_true_s: float
    end_s: float
    fired_s: float | None = None


def find_activations(
    times_s: Sequence[float], true_at_s: Container[float], for_s: float, keep_firing_for_s: float
) -> list[Activation]:
    """Return the activations of a series that existed at some of the evaluations `times_s`."""
    activations: list[Activation] = []
    active: Activation | None = None
    false_since_s: float | None = None

    for at_s in times_s:
        if at_s in true_at_s:
            false_since_s = None
            if active is None:
                active = Activation(at_s, at_s, end_s=times_s[-1])
                activations.append(active)
            active.last_true_s = at_s
            if active.fired_s is None and round(at_s - active.begin_s, 3) >= for_s:
                active.fired_s = at_s
        elif active:
            if false_since_s is None:
                false_since_s = at_s
            if active.fired_s is None or round(at_s - false_since_s, 3) >= keep_firing_for_s:
                active.end_s = at_s
                active = None
    return activations
