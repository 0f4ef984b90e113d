"""Records the Kubernetes events that help to explain a run: warnings, and everything about nodes.

A storm of warnings must not fill the history. So an event that repeats is recorded only now and
then, and a token bucket limits the rate of all events together.
"""

from collections.abc import Iterable

from lab.adapters.kube import KubeCollection, Object
from lab.core.clock import Clock
from lab.core.protocols import Emit
from lab.core.screen import shorten_middle
from lab.probes.reflector import Reflector

_DEDUPLICATE_S = 30.0
"""The same reason for the same object is recorded once in this time. A failing readiness probe, for
example, repeats its event every few seconds."""
_EVENTS_PER_S = 10.0
"""Events beyond this average rate are dropped."""
_BURST_EVENTS_MAX = 50.0
"""A burst of this size passes, which covers the pods of one node and their evictions."""
_REMEMBERED_EVENTS_MAX = 5000
_MESSAGE_CHARS_MAX = 300


class EventWatch(Reflector):
    """Emits a `kube_event` for each relevant event that is new and within the rate limit."""

    name = "kube_events"

    def __init__(self, source: KubeCollection, clock: Clock) -> None:
        super().__init__(source)
        self._clock = clock
        self._seen_at_s: dict[tuple[str, str], float] = {}
        self._tokens = _BURST_EVENTS_MAX
        self._refilled_at_s = clock.now_s()

    def replace(self, objects: Iterable[Object], emit: Emit) -> None:
        """Ignore the list, because only events from now on are recorded."""

    def apply(self, change: str, item: Object, emit: Emit) -> None:
        involved = item.get("involvedObject") or {}
        is_relevant = item.get("type") == "Warning" or involved.get("kind") == "Node"
        if change == "DELETED" or not is_relevant:
            return

        subject = f"{_text_field(involved, 'kind')}/{_text_field(involved, 'name')}"
        reason = _text_field(item, "reason")
        if self._remember_if_new(reason, subject) and self._take_token():
            message = shorten_middle(_text_field(item, "message"), _MESSAGE_CHARS_MAX)
            emit("kube_event", {"reason": reason, "object": subject, "message": message})

    def _remember_if_new(self, reason: str, subject: str) -> bool:
        """Remember the event and return True, unless it was remembered within `_DEDUPLICATE_S`."""
        now_s = self._clock.now_s()
        # An unknown event gets a time that is long enough ago to make it new.
        seen_at_s = self._seen_at_s.get((reason, subject), -_DEDUPLICATE_S)
        if now_s - seen_at_s < _DEDUPLICATE_S:
            return False

        if len(self._seen_at_s) >= _REMEMBERED_EVENTS_MAX:
            self._seen_at_s = {
                key: at_s for key, at_s in self._seen_at_s.items() if now_s - at_s < _DEDUPLICATE_S
            }
        self._seen_at_s[reason, subject] = now_s
        return True

    def _take_token(self) -> bool:
        """Refill the bucket for the time that has passed, and take a token if there is one."""
        now_s = self._clock.now_s()
        new_tokens = (now_s - self._refilled_at_s) * _EVENTS_PER_S
        self._tokens = min(_BURST_EVENTS_MAX, self._tokens + new_tokens)
        self._refilled_at_s = now_s

        if self._tokens < 1:
            return False
        self._tokens -= 1
        return True


def _text_field(item: Object, name: str) -> str:
    """Return a field as text, or "" if it is absent or null."""
    return str(item.get(name) or "")
