"""Records the Kubernetes events that help to explain a run: warnings, and everything about nodes."""

from collections.abc import Iterable

from lab.adapters.kube import KubeCollection, Object
from lab.core.clock import Clock
from lab.core.protocols import Emit
from lab.core.screen import shorten_middle
from lab.probes.reflector import Reflector

_DEDUPLICATE_S = 30.0
"""The same reason for the same object is recorded once in this time, because a failing probe repeats every few seconds."""
_EVENTS_PER_S = 10.0
"""Events beyond this average rate are dropped, so that a storm of warnings cannot fill the history."""
_BURST_EVENTS_MAX = 50.0
"""The rate limit allows bursts of this size, which covers the pods of one node and their evictions."""
_REMEMBERED_EVENTS_MAX = 5000
_MESSAGE_CHARS_MAX = 300


class EventWatch(Reflector):
    """Emits each event once, at a limited rate."""

    name = "kube_events"

    def __init__(self, source: KubeCollection, clock: Clock) -> None:
        super().__init__(source)
        self._clock = clock
        self._emitted_s: dict[tuple[str, str], float] = {}
        self._tokens = _BURST_EVENTS_MAX
        self._counted_s = clock.now_s()

    def replace(self, objects: Iterable[Object], emit: Emit) -> None:
        """Ignore the list: only events from now on are recorded."""

    def apply(self, change: str, item: Object, emit: Emit) -> None:
        """Emit one event, if it is relevant."""
        involved = item.get("involvedObject") or {}
        if change == "DELETED" or (item.get("type") != "Warning" and involved.get("kind") != "Node"):
            return
        subject = f"{involved.get('kind') or ''}/{involved.get('name') or ''}"
        reason, message = (str(item.get(name) or "") for name in ("reason", "message"))  # Either may be null.
        if self._is_new_event((reason, subject)) and self._take_rate_limit_token():
            emit("kube_event", {"reason": reason, "object": subject, "message": shorten_middle(message, _MESSAGE_CHARS_MAX)})

    def _is_new_event(self, key: tuple[str, str]) -> bool:
        now_s = self._clock.now_s()
        if now_s - self._emitted_s.get(key, -_DEDUPLICATE_S) < _DEDUPLICATE_S:
            return False
        if len(self._emitted_s) >= _REMEMBERED_EVENTS_MAX:
            self._emitted_s = {old: at_s for old, at_s in self._emitted_s.items() if now_s - at_s < _DEDUPLICATE_S}
        self._emitted_s[key] = now_s
        return True

    def _take_rate_limit_token(self) -> bool:
        now_s = self._clock.now_s()
        self._tokens = min(_BURST_EVENTS_MAX, self._tokens + (now_s - self._counted_s) * _EVENTS_PER_S)
        self._counted_s = now_s
        if self._tokens < 1:
            return False
        self._tokens -= 1
        return True
