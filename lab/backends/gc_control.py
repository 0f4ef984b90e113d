"""Disables Python's garbage collector while a history is simulated, judged or rendered.

In that work, the collector would take a tenth of the time and find nothing to free.
"""

import gc
from collections.abc import Iterator
from contextlib import contextmanager


@contextmanager
def gc_disabled() -> Iterator[None]:
    """Disable the collector in a block, or as a decorator in a function. Uses may be nested."""
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if was_enabled:
            gc.enable()
