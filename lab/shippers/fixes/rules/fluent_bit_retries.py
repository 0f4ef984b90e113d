"""Computes for how long Fluent Bit retries a chunk, and edits the retries of its outputs."""

import math
from dataclasses import dataclass, replace

from lab.logs.formats.tree import ConfigEdit, Setting
from lab.shippers.fixes.rules.fluent_bit_pipeline import Pipeline, plugin, remote
from lab.shippers.fixes.rules.scope import Scope

PAUSE_S_MAX = 60
"""This was chosen so that the retries start within a minute of the return, and waiting chunks do not flood a server that is down."""
BULK_RETRY_S = 600
"""A bulk output retries at least this long. It is short because a chunk that the server never takes is sent at each retry."""
BULK_OUTPUTS = ("es", "opensearch")
ES_KEEPS_TAKEN_ITEMS = "3.1.7"
"""Since this version, `es` does not send a chunk again if the server has taken one of its lines."""
_RETRIES_MAX = 10_000
_DEFAULT_CAP_S = 2000


@dataclass(frozen=True, slots=True)
class Schedule:
    """Holds the scheduler's settings. Before retry n, it pauses at random between the base and the base times 2^n, up to the cap."""

    base_s: float
    cap_s: float

    def pause_s_max(self, retry: float) -> float:
        """Return the longest pause before a retry."""
        return min(self.cap_s, self.base_s * math.pow(2, min(retry, 32)))

    def lasts_s(self, retries: float) -> float:
        """Return the time for which nearly all chunks are retried: three standard deviations below the mean."""
        spreads = [max(self.pause_s_max(retry) - self.base_s, 0) for retry in range(1, int(min(retries, _RETRIES_MAX)) + 1)]
        shortest_s = len(spreads) * self.base_s
        return shortest_s + max(sum(spreads) / 2 - 3 * math.sqrt(sum(spread**2 for spread in spreads) / 12), 0)

    def bulk_retries(self) -> int:
        """Return the fewest retries that last for `BULK_RETRY_S`."""
        return next((retries for retries in range(1, BULK_RETRY_S) if self.lasts_s(retries) >= BULK_RETRY_S), BULK_RETRY_S)


def schedule_of(service: Setting) -> Schedule:
    """Return the schedule that a config has today."""
    return Schedule(service["scheduler.base"].seconds(5), service["scheduler.cap"].seconds(_DEFAULT_CAP_S))


def retries_of(output: Setting) -> float:
    """Return how often an output retries a chunk today."""
    text = output["retry_limit"].text().lower()
    return math.inf if text in ("no_limits", "false", "off") else 0 if text == "no_retries" else output["retry_limit"].number(1)


def makes_duplicates(scope: Scope, output: Setting) -> bool:
    """Return whether an output indexes a whole chunk again each time that the server rejects one of its lines."""
    repeats = plugin(output) == "opensearch" or (plugin(output) == "es" and not scope.has_version(ES_KEEPS_TAKEN_ITEMS))
    return repeats and not output["generate_id"].flag() and not output["id_key"].exists


def shorter_pauses(scope: Scope, whole: Pipeline, edited: list[Setting]) -> tuple[Schedule, list[ConfigEdit]]:
    """Return the new schedule and its edit. All outputs share it, so it stays if another would give up sooner or make more duplicates."""
    old = schedule_of(whole.service)
    others = [output for output in remote(whole.outputs) if output not in edited]
    is_shortened = any(retries_of(one) < math.inf and old.pause_s_max(retries_of(one)) > PAUSE_S_MAX for one in others)
    is_repeated = any(retries_of(one) == math.inf and makes_duplicates(scope, one) for one in others)
    stays = old.cap_s <= PAUSE_S_MAX or is_shortened or is_repeated
    edits = scope.limit(whole.service["scheduler.cap"], PAUSE_S_MAX, unless=stays, is_default=old.cap_s == _DEFAULT_CAP_S)
    return (replace(old, cap_s=PAUSE_S_MAX) if edits else old), edits
