"""Lays out state strips: bars over time whose colour is the state of a node, of Kafka or of a Vault instance."""

from collections.abc import Callable, Iterable
from dataclasses import dataclass

from lab.checkers.series import Series, by_target
from lab.core.formatting import offset
from lab.experiments.vault import ACTIVE_STATUS
from lab.history.history import History
from lab.report.run.chain import TimeAxis

SAMPLE_VALID_S = 15.0
"""A sample shows a state for at most this long, which is more than any probe's interval and time-out. After that the strip is empty."""
VAULT_STATES_BY_STATUS: dict[float | None, "State"] = {
    ACTIVE_STATUS: ("active", "active"),
    429: ("up", "standby"),
    503: ("warning", "sealed"),
    None: ("down", "no answer"),
}

State = tuple[str, str]
"""A state has a class of the style sheet, and a name."""
Period = tuple[float, float, State]


@dataclass(frozen=True, slots=True)
class StripPart:
    """A part is a period or, without a width, `count` moments. `tone` is its class in the style sheet. Sizes are in percent."""

    tone: str
    tooltip: str
    x: float
    width: float = 0.0
    height: float = 100.0
    count: int = 1


@dataclass(frozen=True, slots=True)
class Strip:
    """A strip has a label, and its parts in the order of drawing."""

    label: str
    parts: list[StripPart]


def sampled_periods(samples: Series, state_of: Callable[[float | None], State], until_s: float) -> list[Period]:
    """Return the periods in which the samples of one target had the same state."""
    periods: list[Period] = []
    for sample, next_s in zip(samples, [*(later.at_s for later in samples[1:]), until_s], strict=False):
        state, end_s = state_of(sample.value), min(next_s, sample.at_s + SAMPLE_VALID_S, until_s)
        if periods and periods[-1][1:] == (sample.at_s, state):
            periods[-1] = (periods[-1][0], end_s, state)
        else:
            periods.append((sample.at_s, end_s, state))
    return periods


def period_parts(periods: Iterable[Period], time: TimeAxis) -> list[StripPart]:
    """Return a part for each period that lies on the axis."""
    return [
        StripPart(tone, f"{name} from {offset(max(begin_s, time.begin_s) - time.origin_s)} to {offset(end_s - time.origin_s)}", *place)
        for begin_s, end_s, (tone, name) in periods
        if (place := (time.percent_at(begin_s), time.width_percent(begin_s, end_s)))[1] > 0
    ]


def moment_parts(moments_s: Iterable[float], state: State, time: TimeAxis, apart_percent: float = 0.5) -> list[StripPart]:
    """Return a part for the moments that lie on the axis. Moments that are closer than `apart_percent` share one."""
    tone, name = state
    groups: list[list[float]] = []
    for at_s in sorted(at_s for at_s in moments_s if time.begin_s <= at_s <= time.end_s):
        if groups and time.width_percent(groups[-1][0], at_s) < apart_percent:
            groups[-1].append(at_s)
        else:
            groups.append([at_s])
    return [
        StripPart(tone, f"{name}: {len(group)} at {offset(group[0] - time.origin_s)}", time.percent_at(group[0]), count=len(group))
        for group in groups
    ]


def vault_instance_strips(history: History, time: TimeAxis, until_s: float) -> list[Strip]:
    """Return a strip for each Vault instance, from the status of its health check."""

    def state_of(status: float | None) -> State:
        return VAULT_STATES_BY_STATUS.get(status) or ("down", f"status {status:g}")

    checks = by_target(history.samples("vault_health_code"))
    return [Strip(name, period_parts(sampled_periods(samples, state_of, until_s), time)) for name, samples in checks.items()]
