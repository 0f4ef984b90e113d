"""Follows a Kubernetes collection like client-go's reflector: it lists, watches from there, and reconnects when the watch ends.

A subclass keeps what it needs of the objects, and emits the events for the history.
"""

import threading
from abc import ABC, abstractmethod
from collections.abc import Iterable

from lab.adapters.kube import KubeCollection, KubeWatch, Object
from lab.core.errors import Unavailable
from lab.core.protocols import Emit

_RETRY_S = 1.0
"""The reader pauses this long after an API server failure, because faster retries would add to the server's load."""
_REWATCH_S = 0.2
"""The reader pauses this long after the server ends a watch, to avoid a tight loop. The next watch resumes without a gap."""
_JOIN_TIMEOUT_S = 1.5
"""`run` waits this long for its reader after `stop`, because a watch must return within 2 s."""


class Reflector(ABC):
    """Implements `Watch` for one collection.

    Attributes:
        problem: why the cache may be out of date, or None while the watch runs.
    """

    name: str

    def __init__(self, source: KubeCollection) -> None:
        self._source = source
        self._lock = threading.Lock()
        self._stream: KubeWatch | None = None
        self.problem: str | None = "not read yet"

    @abstractmethod
    def replace(self, objects: Iterable[Object], emit: Emit) -> None:
        """Apply a fresh list. Objects that are not in it no longer exist."""

    @abstractmethod
    def apply(self, change: str, item: Object, emit: Emit) -> None:
        """Apply one change: ADDED, MODIFIED or DELETED."""

    def run(self, emit: Emit, stop: threading.Event) -> None:
        """Follow the collection until `stop` is set, and return in time even if the API server does not answer.

        Raises:
            Unavailable: the reader thread has crashed.
        """
        reader = threading.Thread(target=self._run_reader, args=(emit, stop), name=f"watch-{self.name}", daemon=True)
        reader.start()
        while not stop.wait(0.5):
            if not reader.is_alive():
                self.problem = "its reader thread has crashed"
                raise Unavailable(f"follow {self.name}", self.problem)
        with self._lock:
            if self._stream is not None:
                self._stream.close()
        reader.join(_JOIN_TIMEOUT_S)

    def _run_reader(self, emit: Emit, stop: threading.Event) -> None:
        while not stop.is_set():
            try:
                self._list_and_watch(emit, stop)
            except Unavailable as error:
                self.problem = error.cause or str(error)
                stop.wait(_RETRY_S)

    def _list_and_watch(self, emit: Emit, stop: threading.Event) -> None:
        objects, version = self._source.list()
        if stop.is_set():
            return
        self.replace(objects, emit)
        while not stop.is_set():
            stream = self._source.watch(version)
            with self._lock:
                self._stream = stream
                if stop.is_set():
                    stream.close()
            self.problem = None
            for change, item in stream:
                if stop.is_set():
                    return
                version = item["metadata"]["resourceVersion"]
                if change != "BOOKMARK":
                    self.apply(change, item, emit)
            stop.wait(_REWATCH_S)
