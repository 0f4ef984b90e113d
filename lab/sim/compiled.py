"""Wraps Numba with types, so that mypy still checks the compiled functions.

Compiling takes longer than a run, so the machine code is cached, in a folder that only this user can enter. The folder's name contains a
hash of all compiled source files. So a changed file is always compiled again, and checkouts with the same files share the code.
"""

import atexit
import hashlib
import os
import shlex
import shutil
from collections.abc import Callable, Sequence
from pathlib import Path
from tempfile import TemporaryFile, mkdtemp
from typing import Any, TypeVar, cast

import numba
from numba.core import types
from numba.core.caching import UserProvidedCacheLocator

from lab.core.paths import cache

Function = TypeVar("Function", bound=Callable[..., Any])
_njit: Any = numba.njit
_unliteral: Any = types.unliteral
_numba_config: Any = numba.config
CACHE_HINT = "try: set CASCADE_LAB_CACHE to a folder of yours"
TEMPORARY_CACHE_VARIABLE = "CASCADE_LAB_COMPILED"
"""This variable names the temporary folder to child processes, so that they need not compile again."""


def compiled(function: Function) -> Function:
    """Compile `function` to machine code when it is first needed. Only compiled code can call it.

    Fast-math is off, so that a seed gives the same result on every machine. Without wrappers for Python, compiling takes a fifth less time.
    """
    return cast("Function", _create_numba_dispatcher(function, no_cpython_wrapper=True, no_cfunc_wrapper=True, cache=False))


def compiled_entry_point(function: Function) -> Function:
    """Compile like `compiled`, but let Python call the function too, and cache the machine code for the next process."""
    return cast("Function", _create_numba_dispatcher(function, no_cfunc_wrapper=True, cache=True))


def _create_numba_dispatcher(function: Callable[..., Any], **options: bool) -> Any:
    """Return a dispatcher that passes all integers as int64, so that each function is compiled once.

    Otherwise Numba compiles a function again for each width of integers and each constant.
    """
    dispatcher = _njit(function, fastmath=False, **options)
    template_of = dispatcher.get_call_template
    dispatcher.get_call_template = lambda args, kws: template_of(_widen_to_int64(args), kws)
    return dispatcher


def _widen_to_int64(args: Sequence[Any]) -> tuple[Any, ...]:
    plain = (_unliteral(kind) for kind in args)
    return tuple(types.int64 if isinstance(kind, types.Integer) else kind for kind in plain)


class CacheLocator(UserProvidedCacheLocator):
    """Locates Numba's cache without the source's path in the name of the subfolder, because the hash already identifies the source."""

    @classmethod
    def get_suitable_cache_subpath(cls, py_file: str) -> str:
        """Return the name of the source's package."""
        return Path(py_file).parent.name


def _cache_folder_for_sources() -> Path:
    digest = hashlib.sha256()
    here = Path(__file__).parent
    for source in (here / "compiled.py", here / "constants.py", *sorted((here / "gossip").glob("*.py"))):
        digest.update(source.read_bytes())
    return cache() / "simulator" / digest.hexdigest()[:16]


def _why_folder_is_unusable(folder: Path) -> str | None:
    """Create the folder if it is missing. Return why it cannot be used, or None if it can."""
    try:
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        TemporaryFile(dir=folder).close()
        status = folder.lstat()
    except OSError as error:
        return f"{folder} cannot be written ({error.strerror}); {CACHE_HINT}"
    if status.st_uid != os.getuid():
        return f"{folder} belongs to another user; {CACHE_HINT}"
    return f"other users can enter {folder}; try: rm -r {shlex.quote(str(folder))}" if status.st_mode & 0o077 else None


def _choose_cache_folder() -> tuple[Path, str | None]:
    """Return the cache folder and None. If it cannot be used, return a temporary folder for this process and its children, and the
    reason.
    """
    inherited = os.environ.get(TEMPORARY_CACHE_VARIABLE)
    if inherited and not _why_folder_is_unusable(Path(inherited)):
        return Path(inherited), None
    if problem := _why_folder_is_unusable(_cache_folder_for_sources()):
        os.environ[TEMPORARY_CACHE_VARIABLE] = mkdtemp(prefix="cascade-lab-compiled-")
        atexit.register(shutil.rmtree, os.environ[TEMPORARY_CACHE_VARIABLE], ignore_errors=True)
        return Path(os.environ[TEMPORARY_CACHE_VARIABLE]), problem
    return _cache_folder_for_sources(), None


CACHE_FOLDER, CACHE_PROBLEM = _choose_cache_folder()
"""The compiled code is in this folder. The problem says why it is lost when this process ends, and is None if it is cached."""
_numba_config.CACHE_DIR = str(CACHE_FOLDER)
_numba_config.CACHE_LOCATOR_CLASSES = f"{__name__}.{CacheLocator.__name__}"
