"""Lays out *strips*: bars over time, coloured by the state of a node, of Kafka or of Vault.

Samples become `Period`s of one state, on the run clock. Periods and single moments then become
`StripPart`s, in percent of a time axis, which `overview.html.j2` draws.
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import NamedTuple

from lab.checkers.series import Series, by_target
from lab.core.formatting import offset
from lab.experiments.vault import ACTIVE_STATUS
from lab.history.history import History
from lab.report.run.chain import TimeAxis

SAMPLE_VALID_S = 15.0
"""A sample shows a state for at most this long, which is more than any probe's interval and
time-out. After that the strip is empty."""


class State(NamedTuple):
    """Says how a state is shown: `tone` is a class of the style sheet, `name` is for tooltips."""

    tone: str
    name: str


class Period(NamedTuple):
    """Says from when to when a subject was in one state."""

    begin_s: float
    end_s: float
    state: State


@dataclass(frozen=True, slots=True)
class StripPart:
    """Draws a period or, without a width, a symbol for `count` moments. Sizes are in percent."""

    tone: str
    tooltip: str
    x: float
    width: float = 0.0
    height: float = 100.0
    count: int = 1


@dataclass(frozen=True, slots=True)
class Strip:
    """Holds one labelled bar. Later parts are drawn over earlier ones.

    The `remark` is written into the bar. It begins at `remark_x` percent, or earlier if it must.
    """

    label: str
    parts: list[StripPart]
    remark: str = ""
    remark_x: float = 0.0


VAULT_STATES_BY_STATUS: dict[float | None, State] = {
    ACTIVE_STATUS: State("active", "active"),
    429: State("up", "standby"),
    503: State("warning", "sealed"),
    None: State("down", "no answer"),
}
"""Vault's health check tells an instance's state by its HTTP status."""


def sampled_periods(
    samples: Series, state_of: Callable[[float | None], State], until_s: float
) -> list[Period]:
    """Return the periods in which the samples of one target had the same state."""
    next_times_s = [sample.at_s for sample in samples[1:]] + [until_s]

    periods: list[Period] = []
    for sample, next_s in zip(samples, next_times_s, strict=False):
        state = state_of(sample.value)
        begin_s = sample.at_s
        end_s = min(next_s, begin_s + SAMPLE_VALID_S, until_s)

        continues_period = periods and periods[-1].end_s == begin_s and periods[-1].state == state
        if continues_period:
            begin_s = periods.pop().begin_s
        periods.append(Period(begin_s, end_s, state))
    return periods


def period_parts(periods: Iterable[Period], time: TimeAxis) -> list[StripPart]:
    """Return a part for each period that lies on the axis."""
    parts = []
    for begin_s, end_s, state in periods:
        width = time.width_percent(begin_s, end_s)
        if width > 0:
            begin = offset(max(begin_s, time.begin_s) - time.origin_s)
            end = offset(end_s - time.origin_s)
            tooltip = f"{state.name} from {begin} to {end}"
            parts.append(StripPart(state.tone, tooltip, time.percent_at(begin_s), width))
    return parts


def moment_parts(
    moments_s: Iterable[float], state: State, time: TimeAxis, apart_percent: float = 0.5
) -> list[StripPart]:
    """Return parts for the moments on the axis. Moments within `apart_percent` share a part."""
    shown_s = sorted(at_s for at_s in moments_s if time.begin_s <= at_s <= time.end_s)
    groups: list[list[float]] = []
    for at_s in shown_s:
        if groups and time.width_percent(groups[-1][0], at_s) < apart_percent:
            groups[-1].append(at_s)
        else:
            groups.append([at_s])

    parts = []
    for group in groups:
        first_s = group[0]
        tooltip = f"{state.name}: {len(group)} at {offset(first_s - time.origin_s)}"
        parts.append(StripPart(state.tone, tooltip, time.percent_at(first_s), count=len(group)))
    return parts


def vault_instance_strips(history: History, time: TimeAxis, until_s: float) -> list[Strip]:
    """Return a strip for each Vault instance, from the status of its health check."""
    strips = []
    for instance, checks in by_target(history.samples("vault_health_code")).items():
        periods = sampled_periods(checks, _vault_state, until_s)
        strips.append(Strip(instance, period_parts(periods, time)))
    return strips


def _vault_state(status: float | None) -> State:
    if status in VAULT_STATES_BY_STATUS:
        return VAULT_STATES_BY_STATUS[status]
    return State("down", f"status {status:g}")
