"""Follows a collection of Kubernetes objects, like the reflector of client-go.

A reflector lists the objects once, and then watches for changes from the version of that list. If
the server ends the watch, a new one resumes at the last version seen. After a failure, it lists
again. A subclass caches what it needs of the objects, and emits the events for the history.
"""

import threading
from abc import ABC, abstractmethod
from collections.abc import Iterable

from lab.adapters.kube import KubeCollection, KubeWatch, Object
from lab.core.errors import Unavailable
from lab.core.protocols import Emit, Reading
from lab.probes.polling import reason

JOIN_TIMEOUT_S = 1.5
"""After `stop`, a watch waits this long for its thread, because it must return within 2 s."""
_READER_CHECK_INTERVAL_S = 0.5
_RETRY_S = 1.0
"""The pause after a failure of the API server is long, because retries add to its load."""
_REWATCH_S = 0.2
"""This pause between two watches avoids a tight loop. No change is lost meanwhile."""


class Reflector(ABC):
    """Implements `Watch` for one collection.

    Attributes:
        problem: why the cache may be out of date, or None while the watch runs.
    """

    name: str

    def __init__(self, source: KubeCollection) -> None:
        self._source = source
        # The reader thread replaces the stream, and `run` closes it to end the reader's wait.
        self._stream: KubeWatch | None = None
        self._stream_lock = threading.Lock()
        self.problem: str | None = "not read yet"

    @abstractmethod
    def replace(self, objects: Iterable[Object], emit: Emit) -> None:
        """Apply a fresh list. Objects that are not in it no longer exist."""

    @abstractmethod
    def apply(self, change: str, item: Object, emit: Emit) -> None:
        """Apply one change: ADDED, MODIFIED or DELETED."""

    def run(self, emit: Emit, stop: threading.Event) -> None:
        """Follow the collection until `stop` is set.

        Raises:
            Unavailable: the reader thread has crashed.
        """
        # Another thread reads, so that this one returns in time even if the API server hangs.
        reader = threading.Thread(
            target=self._run_reader, args=(emit, stop), name=f"watch-{self.name}", daemon=True
        )
        reader.start()
        while not stop.wait(_READER_CHECK_INTERVAL_S):
            if not reader.is_alive():
                self.problem = "its reader thread has crashed"
                raise Unavailable(f"follow {self.name}", self.problem)

        with self._stream_lock:
            if self._stream is not None:
                self._stream.close()
        reader.join(JOIN_TIMEOUT_S)

    def _run_reader(self, emit: Emit, stop: threading.Event) -> None:
        while not stop.is_set():
            try:
                self._list_and_watch(emit, stop)
            except Unavailable as error:
                self.problem = reason(error)
                stop.wait(_RETRY_S)

    def _list_and_watch(self, emit: Emit, stop: threading.Event) -> None:
        objects, version = self._source.list()
        if stop.is_set():
            return
        self.replace(objects, emit)

        while not stop.is_set():
            stream = self._source.watch(version)
            with self._stream_lock:
                self._stream = stream
                if stop.is_set():  # `run` may already have closed the previous stream instead.
                    stream.close()
            self.problem = None

            for change, item in stream:
                if stop.is_set():
                    return
                version = item["metadata"]["resourceVersion"]
                if change != "BOOKMARK":  # A bookmark only advances the version.
                    self.apply(change, item, emit)
            stop.wait(_REWATCH_S)


def cached_reading(series: str, target: str, value: float, problem: str | None) -> Reading:
    """Return a reading from a watch's cache. It has no value while the watch has a problem."""
    return Reading(series, target, None if problem else value, problem)
