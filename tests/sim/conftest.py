"""Compiles the pool before the first test that needs it. Of several workers only one compiles."""

import functools

import pytest

from lab.backends.simulator import load_or_compile

compile_once = functools.cache(load_or_compile)


def pytest_runtest_setup(item: pytest.Item) -> None:
    """The quick tests in this folder use no compiled code, and compiling takes half a minute."""
    if item.get_closest_marker("slow") or item.get_closest_marker("timing"):
        compile_once()
