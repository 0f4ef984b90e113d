"""Marks the tests of `make test` as `quick`, and keeps them from skipping or using a program that another machine may lack."""

import os
import shutil
import sys
import tempfile
from pathlib import Path

import pytest

from lab.core import paths

OTHER_SETS = {"slow", "browser", "cluster", "docs", "timing"}
QUICK_FOLDERS = ("tests/unit/", "tests/sim/")
"""`make test` collects only these folders."""
BASIC_PROGRAMS = (
    *(
        "awk",
        "basename",
        "bash",
        "cat",
        "chmod",
        "cmp",
        "cp",
        "cut",
        "date",
        "dirname",
        "echo",
        "env",
        "false",
        "find",
        "grep",
        "head",
    ),
    *(
        "id",
        "ln",
        "ls",
        "make",
        "mkdir",
        "mktemp",
        "mv",
        "nice",
        "printf",
        "readlink",
        "rm",
        "rmdir",
        "sed",
        "seq",
        "sh",
        "sleep",
    ),
    *("sort", "tail", "tee", "touch", "tr", "true", "uname", "wc", "xargs"),
)
"""Every machine that can run `make setup` has these programs."""
HINT = "Next: mark it with @pytest.mark.slow or @pytest.mark.needs(PROGRAM); see tests/README.md"


def pytest_configure(config):
    folder = tempfile.TemporaryDirectory(prefix="quick-tests-")
    config.add_cleanup(folder.cleanup)
    config.pluginmanager.register(ProgramGuard(Path(folder.name)))


def pytest_itemcollected(item):
    marks = {mark.name for mark in item.iter_markers()}
    if not marks & OTHER_SETS:
        item.add_marker(
            "quick" if "needs" not in marks and item.nodeid.startswith(QUICK_FOLDERS) else "slow"
        )


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item):
    """Refuse a condition for skipping even if it is false on this machine."""
    if item.get_closest_marker("quick") and item.get_closest_marker("skipif"):
        pytest.fail(f"A quick test may not skip. {HINT}", pytrace=False)


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_makereport(item):
    report = yield
    if report.skipped and item.get_closest_marker("quick"):
        vars(report).pop(
            "wasxfail", None
        )  # With this attribute, the failure would not change the exit code.
        report.outcome, report.longrepr = (
            "failed",
            f"A quick test may not skip: {report.longrepr}. {HINT}",
        )
    return report


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report():
    report = yield
    if report.skipped and report.nodeid.startswith(QUICK_FOLDERS):
        report.outcome, report.longrepr = (
            "failed",
            f"A whole file may not skip: {report.longrepr}. Next: skip inside a slow test",
        )
    return report


class ProgramGuard:
    """Gives quick tests a PATH with only the basic programs, and a new cache. A test fails if it starts another program by its path."""

    def __init__(self, folder):
        self.bin, self.cache = folder / "bin", folder / "cache"
        self.bin.mkdir()
        for program in BASIC_PROGRAMS:
            if place := shutil.which(program):
                (self.bin / program).symlink_to(place)
        (self.bin / "python3").symlink_to(sys.executable)
        self.installed_folders = [*map(Path, os.get_exec_path()), paths.cache(), self.cache]
        self.is_quick = False
        sys.addaudithook(self.refuse_installed_program)

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_protocol(self, item):
        with pytest.MonkeyPatch.context() as patch:
            if item.get_closest_marker("quick"):
                patch.setenv("PATH", str(self.bin))
                patch.setenv("CASCADE_LAB_CACHE", str(self.cache))
                patch.setattr(self, "is_quick", True)
            return (yield)

    def refuse_installed_program(self, event, arguments):
        if event != "subprocess.Popen" or not self.is_quick:
            return
        program = Path(os.fsdecode(arguments[0]))
        is_installed = program.is_absolute() and any(
            map(program.is_relative_to, self.installed_folders)
        )
        if (
            is_installed
            and program.name not in BASIC_PROGRAMS
            and program.parent != Path(sys.executable).parent
        ):
            pytest.fail(f"A quick test may not start {program}. {HINT}")
