"""Wraps Numba with types, so that mypy still checks the compiled functions.

Compiling takes longer than a run, so the machine code is cached, in a folder that only this user can enter. The folder's name contains a
hash of all compiled source files. So a changed file is always compiled again, and checkouts with the same files share the code.
"""

import atexit
import hashlib
import os
import shutil
from collections.abc import Callable, Sequence
from pathlib import Path
from tempfile import TemporaryFile, mkdtemp
from typing import Any, TypeVar, cast

import numba
from numba.core import types
from numba.core.caching import UserProvidedCacheLocator

from lab.core.paths import cache

F = TypeVar("F", bound=Callable[..., Any])
_njit: Any = numba.njit
_unliteral: Any = types.unliteral
_config: Any = numba.config
CACHE_HINT = "try: set CASCADE_LAB_CACHE to a folder of yours"
INHERITED = "CASCADE_LAB_COMPILED"
"""This variable names the temporary folder to child processes, so that they need not compile again."""


def compiled(function: F) -> F:
    """Compile `function` to machine code when it is first needed. Only compiled code can call it.

    Fast-math is off, so that a seed gives the same result on every machine. Without wrappers for Python, compiling takes a fifth less time.
    """
    return cast("F", _dispatcher(function, no_cpython_wrapper=True, no_cfunc_wrapper=True, cache=False))


def entry(function: F) -> F:
    """Compile like `compiled`, but let Python call the function too, and cache the machine code for the next process."""
    return cast("F", _dispatcher(function, no_cfunc_wrapper=True, cache=True))


def _dispatcher(function: Callable[..., Any], **options: bool) -> Any:
    """Numba compiles a function again for each new type of an argument, even for each width of integers and each constant.

    So all integers are passed as int64, and each function is compiled once.
    """
    dispatcher = _njit(function, fastmath=False, **options)
    template_of = dispatcher.get_call_template
    dispatcher.get_call_template = lambda args, kws: template_of(_widened(args), kws)
    return dispatcher


def _widened(args: Sequence[Any]) -> tuple[Any, ...]:
    plain = (_unliteral(kind) for kind in args)
    return tuple(types.int64 if isinstance(kind, types.Integer) else kind for kind in plain)


class CacheLocator(UserProvidedCacheLocator):
    """Locates Numba's cache without the source's path in the name of the subfolder, because the hash already identifies the source."""

    @classmethod
    def get_suitable_cache_subpath(cls, py_file: str) -> str:
        """Return the name of the source's package."""
        return Path(py_file).parent.name


def folder() -> Path:
    """Return the folder of the compiled code."""
    return _FOLDER


def cache_problem() -> str | None:
    """Return why the compiled code is lost when this process ends, or None if it is cached."""
    return _PROBLEM


def _cached() -> Path:
    digest = hashlib.sha256()
    here = Path(__file__).parent
    for source in (here / "compiled.py", here / "constants.py", *sorted((here / "gossip").glob("*.py"))):
        digest.update(source.read_bytes())
    return cache() / "simulator" / digest.hexdigest()[:16]


def _problem(folder: Path) -> str | None:
    """Create the folder if it is missing. Return why it cannot be used, or None if it can."""
    try:
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        TemporaryFile(dir=folder).close()
        status = folder.lstat()
    except OSError as error:
        return f"{folder} cannot be written ({error.strerror}); {CACHE_HINT}"
    if status.st_uid != os.getuid():
        return f"{folder} belongs to another user; {CACHE_HINT}"
    return f"other users can enter {folder}; try: rm -r {folder}" if status.st_mode & 0o077 else None


def _choose() -> tuple[Path, str | None]:
    """Return the cache folder and None. If it cannot be used, return a temporary folder for this process and its children, and the
    reason.
    """
    inherited = os.environ.get(INHERITED)
    if inherited and not _problem(Path(inherited)):
        return Path(inherited), None
    if problem := _problem(_cached()):
        os.environ[INHERITED] = mkdtemp(prefix="cascade-lab-compiled-")
        atexit.register(shutil.rmtree, os.environ[INHERITED], ignore_errors=True)
        return Path(os.environ[INHERITED]), problem
    return _cached(), None


_FOLDER, _PROBLEM = _choose()
_config.CACHE_DIR = str(_FOLDER)
_config.CACHE_LOCATOR_CLASSES = f"{__name__}.{CacheLocator.__name__}"
