"""Provides the decorators that compile the gossip pool with Numba, and a cache for the result.

Unlike Numba's own decorators, these keep a function's type, so that mypy still checks its calls.

Compiling takes longer than a run, so the machine code is cached, in a folder that only this user
can enter. The folder's name is a hash of all compiled source files. So a changed file is always
compiled again, and checkouts with the same files share the code.

Importing this module creates that folder, and points Numba's global settings to it.
"""

import atexit
import hashlib
import os
import shlex
import shutil
import stat
from collections.abc import Callable, Sequence
from pathlib import Path
from tempfile import TemporaryFile, mkdtemp
from typing import Any, NamedTuple, TypeVar, cast

import numba
from numba.core import types
from numba.core.caching import UserProvidedCacheLocator

from lab.core.paths import cache

CACHE_HINT = "try: set CASCADE_LAB_CACHE to a folder of yours"
TEMPORARY_CACHE_VARIABLE = "CASCADE_LAB_COMPILED"
"""This variable tells child processes of a temporary cache, so that they need not compile again."""

Function = TypeVar("Function", bound=Callable[..., Any])

# Numba has no annotations for these, and mypy refuses to call untyped functions.
_njit: Any = numba.njit
_unliteral: Any = types.unliteral
_numba_config: Any = numba.config


def compiled(function: Function) -> Function:
    """Compile a function when it is first needed. Only compiled code can call the result.

    Without the wrapper through which Python would call it, compiling takes a fifth less time.
    """
    return _create_dispatcher(function, no_cpython_wrapper=True, cache=False)


def compiled_entry_point(function: Function) -> Function:
    """Compile a function that Python calls, and cache it with all the functions that it calls."""
    return _create_dispatcher(function, cache=True)


def _create_dispatcher(function: Function, **options: bool) -> Function:
    # Fast-math is off, so that a seed gives the same result on every machine. No C code calls
    # these functions, so they need no wrapper for it.
    dispatcher = _njit(function, fastmath=False, no_cfunc_wrapper=True, **options)
    _compile_for_int64_only(dispatcher)
    return cast("Function", dispatcher)


def _compile_for_int64_only(dispatcher: Any) -> None:
    """Keep Numba from compiling a function again for each integer width and constant argument.

    Numba calls its internal `get_call_template` with the argument types of each call that it finds
    in compiled code. This replaces that method, as it is in Numba 0.68.
    """
    original = dispatcher.get_call_template

    def get_call_template(args: Sequence[Any], kws: Any) -> Any:
        widened_kws = {name: _widen(kind) for name, kind in dict(kws).items()}
        return original(tuple(map(_widen, args)), widened_kws)

    dispatcher.get_call_template = get_call_template


def _widen(argument_type: Any) -> Any:
    """Replace an integer type, such as int32 or the literal 5, with int64."""
    plain_type = _unliteral(argument_type)
    return types.int64 if isinstance(plain_type, types.Integer) else plain_type


class CacheLocator(UserProvidedCacheLocator):
    """Keeps the checkout's path out of the cache, since the hash already identifies the source."""

    @classmethod
    def get_suitable_cache_subpath(cls, py_file: str) -> str:
        """Name the subfolder in which Numba stores a file's code after the file's package."""
        return Path(py_file).parent.name


class _CacheChoice(NamedTuple):
    """Holds the folder in use. If that is a temporary one, the commands show `problem`."""

    folder: Path
    problem: str | None = None


def _choose_cache_folder() -> _CacheChoice:
    """Create the cache folder, or a temporary one if the usual folder is unsafe or read-only."""
    inherited = os.environ.get(TEMPORARY_CACHE_VARIABLE)
    if inherited and not _problem_creating(Path(inherited)):
        return _CacheChoice(Path(inherited))

    folder = _cache_folder_for_sources()
    problem = _problem_creating(folder)
    if problem is None:
        return _CacheChoice(folder)

    temporary = mkdtemp(prefix="cascade-lab-compiled-")
    os.environ[TEMPORARY_CACHE_VARIABLE] = temporary
    atexit.register(shutil.rmtree, temporary, ignore_errors=True)
    return _CacheChoice(Path(temporary), problem)


def _cache_folder_for_sources() -> Path:
    """Return a folder such as ~/.cache/cascade-lab/simulator/3f9a0c51d2e87b64."""
    package = Path(__file__).parent
    sources = [package / "compiled.py", package / "constants.py"]
    sources += sorted((package / "gossip").glob("*.py"))

    digest = hashlib.sha256()
    for source in sources:
        digest.update(source.read_bytes())
    return cache() / "simulator" / digest.hexdigest()[:16]


def _problem_creating(folder: Path) -> str | None:
    """Create the folder, and return why it cannot hold the cache, or None if it can."""
    try:
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        TemporaryFile(dir=folder).close()
        status = folder.lstat()
    except OSError as error:
        return f"{folder} cannot be written ({error.strerror}); {CACHE_HINT}"

    # The files in the folder are run as machine code, so nobody else may be able to change them.
    if status.st_uid != os.getuid():
        return f"{folder} belongs to another user; {CACHE_HINT}"
    if status.st_mode & (stat.S_IRWXG | stat.S_IRWXO):
        return f"other users can enter {folder}; try: rm -r {shlex.quote(str(folder))}"
    return None


# Numba reads its settings when a function is decorated, so they are made on import.
CACHE_FOLDER, CACHE_PROBLEM = _choose_cache_folder()
_numba_config.CACHE_DIR = str(CACHE_FOLDER)
_numba_config.CACHE_LOCATOR_CLASSES = f"{__name__}.{CacheLocator.__name__}"
