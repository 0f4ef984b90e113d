"""Computes for how long Fluent Bit retries a chunk, and shortens the pauses between retries.

A *chunk* is the batch of lines that Fluent Bit buffers, sends and retries as a whole. A *bulk
output* sends it to Elasticsearch or OpenSearch, which may take some lines and reject others.
A retry can then store lines twice, unless each line has an ID.
"""

import math
from dataclasses import dataclass, replace

from lab.deployments.formats.tree import ConfigEdit, Setting
from lab.shippers.fixes.rules.fluent_bit_pipeline import Pipeline, plugin_of
from lab.shippers.fixes.rules.fluent_bit_route import FluentBitRoute
from lab.shippers.fixes.rules.scope import EditScope

PAUSE_S_MAX = 60
"""Retries start within a minute of a server's return, and do not flood one that is down."""
BULK_RETRY_S = 600
"""A bulk output retries at least this long. The time is short, because a chunk that the server
never takes is sent again at each retry."""
BULK_OUTPUTS = ("es", "opensearch")
ES_KEEPS_TAKEN_ITEMS = "3.1.7"
"""Since this version, `es` does not send a chunk again if the server has taken one of its lines."""

RETRIES_FIX = "endless-retries"

_KNOWN_OUTPUTS = ("kafka", *BULK_OUTPUTS, "loki", "splunk", "http", "opentelemetry")
_COUNTED_RETRIES_MAX = 10_000  # A config may allow any number, and `duration_s` loops over them.
_BULK_RETRIES_MAX = 600  # This lasts for `BULK_RETRY_S` even with pauses of one second.
_DEFAULT_RETRIES = 1
_DOUBLINGS_MAX = 32  # With any number of retries, the power of 2 must not overflow.
_DEFAULT_BASE_S = 5
_DEFAULT_CAP_S = 2000


@dataclass(frozen=True, slots=True)
class Schedule:
    """Holds the settings of Fluent Bit's scheduler, which all outputs share.

    The pause before retry n is random, between `base_s` and `base_s` times 2^n, at most `cap_s`.
    With the defaults, the first pause is 5 to 10 s, and the third is 5 to 40 s.
    """

    base_s: float
    cap_s: float

    def pause_s_max(self, retry: float) -> float:
        return min(self.cap_s, self.base_s * math.pow(2, min(retry, _DOUBLINGS_MAX)))

    def duration_s(self, retries: float) -> float:
        """Return how long nearly all chunks are retried: the mean less 3 standard deviations."""
        count = int(min(retries, _COUNTED_RETRIES_MAX))
        longest_pauses_s = [self.pause_s_max(retry) for retry in range(1, count + 1)]
        spreads_s = [max(pause_s - self.base_s, 0) for pause_s in longest_pauses_s]

        # Above the base, a pause is uniform: its mean is spread/2, and its variance spread²/12.
        mean_s = sum(spreads_s) / 2
        deviation_s = math.sqrt(sum(spread_s**2 for spread_s in spreads_s) / 12)
        return len(spreads_s) * self.base_s + max(mean_s - 3 * deviation_s, 0)

    def retries_needed(self, output: Setting) -> float:
        """Return how often an output should retry: for `BULK_RETRY_S`, or else without end."""
        if plugin_of(output) not in BULK_OUTPUTS:
            return math.inf
        for retries in range(1, _BULK_RETRIES_MAX):
            if self.duration_s(retries) >= BULK_RETRY_S:
                return retries
        return _BULK_RETRIES_MAX


@dataclass(frozen=True, slots=True, repr=False)
class RetryPlan:
    """Holds the result of the fix "endless-retries".

    Args:
        schedule: the scheduler's settings after the fix.
        retries: the new number of retries, which may be infinite, of each output that gets more.
        pause_edits: the edits that shorten the pauses between retries.
    """

    schedule: Schedule
    retries: dict[Setting, float]
    pause_edits: list[ConfigEdit]


def plan_retries(route: FluentBitRoute) -> RetryPlan:
    """Decide which outputs get more retries, and whether the pauses can be shortened."""
    schedule = schedule_of(route.whole.service)
    outputs = []
    for output in route.tested.outputs_of(*_KNOWN_OUTPUTS):
        has_too_few = retries_of(output) < schedule.retries_needed(output)
        if has_too_few and _may_raise_retries(route.scope, output):
            outputs.append(output)
    if not outputs:
        return RetryPlan(schedule, retries={}, pause_edits=[])

    pause_edits = pause_cap_edits(route.scope, route.whole, outputs)
    if pause_edits:
        schedule = replace(schedule, cap_s=PAUSE_S_MAX)
    retries = {output: schedule.retries_needed(output) for output in outputs}
    return RetryPlan(schedule, retries, pause_edits)


def _may_raise_retries(scope: EditScope, output: Setting) -> bool:
    limit = output["retry_limit"]
    repeats_default = limit.text(role="tuning") == str(_DEFAULT_RETRIES)
    return not scope.must_keep(limit, is_default=repeats_default)


def schedule_of(service: Setting) -> Schedule:
    """Return the schedule that a config has today."""
    base_s = service["scheduler.base"].seconds(_DEFAULT_BASE_S)
    cap_s = service["scheduler.cap"].seconds(_DEFAULT_CAP_S)
    return Schedule(base_s, cap_s)


def retries_of(output: Setting) -> float:
    """Return how often an output retries a chunk today, which may be infinite."""
    limit = output["retry_limit"]
    word = limit.text().lower()
    if word in ("no_limits", "false", "off"):
        return math.inf
    if word == "no_retries":
        return 0
    return limit.number(_DEFAULT_RETRIES)


def pause_cap_edits(
    scope: EditScope, pipeline: Pipeline, edited_outputs: list[Setting]
) -> list[ConfigEdit]:
    """Return the edit that caps the pauses, unless it would harm an output that is not edited."""
    schedule = schedule_of(pipeline.service)
    if schedule.cap_s <= PAUSE_S_MAX:
        return []

    for output in pipeline.remote_outputs():
        if output in edited_outputs:
            continue
        retries = retries_of(output)
        would_give_up_sooner = retries < math.inf and schedule.pause_s_max(retries) > PAUSE_S_MAX
        would_repeat_more = retries == math.inf and _makes_duplicates(scope, output)
        if would_give_up_sooner or would_repeat_more:
            return []

    is_default = schedule.cap_s == _DEFAULT_CAP_S
    return scope.limit_edits(pipeline.service["scheduler.cap"], PAUSE_S_MAX, is_default=is_default)


def _makes_duplicates(scope: EditScope, output: Setting) -> bool:
    """Return whether an output indexes a whole chunk again whenever the server rejects one line."""
    plugin = plugin_of(output)
    is_old_es = plugin == "es" and not scope.has_version(ES_KEEPS_TAKEN_ITEMS)
    return (plugin == "opensearch" or is_old_es) and not _has_ids(output)


def _has_ids(output: Setting) -> bool:
    """Return whether a bulk output gives each line an ID, so that the server keeps it only once."""
    return output["generate_id"].flag() or output["id_key"].exists


def id_edits(scope: EditScope, outputs: list[Setting]) -> list[ConfigEdit]:
    """Return the edits that keep further retries of these outputs from making duplicates."""
    edits = []
    for output in outputs:
        if _makes_duplicates(scope, output):
            edits += output["generate_id"].set(True)
    return edits


def version_without_duplicates(scope: EditScope, outputs: list[Setting]) -> str | None:
    """Return the version that a fix needs because an `es` output gets no IDs, or else None."""
    es_outputs = [output for output in outputs if plugin_of(output) == "es"]
    if not all(map(_has_ids, es_outputs)) and scope.has_version(ES_KEEPS_TAKEN_ITEMS):
        return ES_KEEPS_TAKEN_ITEMS
    return None
