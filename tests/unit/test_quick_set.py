"""Runs made-up tests under the rules of tests/support/quick.py."""

import os
import re
import subprocess
import sys

import pytest

from lab.core.paths import project

pytestmark = pytest.mark.slow

TESTS = """
import shutil, subprocess, pytest
TOOL = shutil.which("made-up-tool")
def test_shell(): subprocess.run(["sh", "-c", "echo | cat"], check=True)
def test_by_name(): subprocess.run(["made-up-tool"], check=True)
def test_by_path(): subprocess.run([TOOL], check=True)
def test_in_script(): subprocess.run(["sh", "-c", "made-up-tool"], check=True)
def test_skip(): pytest.importorskip("made_up_package")
@pytest.mark.skipif(False, reason="on another machine")
def test_skipif(): pass
@pytest.mark.needs("made-up-tool")
def test_needs(): subprocess.run(["made-up-tool"], check=True)
@pytest.mark.slow
def test_slow_skip(): pytest.skip()
"""


@pytest.fixture
def run_pytest(tmp_path):
    files = {
        "pytest.ini": "",
        "bin/made-up-tool": "#!/bin/sh\n",
        "tests/unit/test_rules.py": TESTS,
        "tests/other/test_other.py": "def test_elsewhere(): pass",
    }
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    (tmp_path / "bin/made-up-tool").chmod(0o755)
    env = {
        "PATH": f"{tmp_path}/bin:{os.environ['PATH']}",
        "PYTHONPATH": str(project()),
        "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
    }

    def run(mark):
        command = [
            sys.executable,
            "-m",
            "pytest",
            "-v",
            "--tb=line",
            "-p",
            "tests.support.quick",
            "-m",
            mark,
        ]
        return subprocess.run(
            command, cwd=tmp_path, env=env, capture_output=True, text=True, check=False
        ).stdout

    return run


def outcomes(output):
    return dict(re.findall(r"::test_(\w+) ([A-Z]+)", output))


def test_a_quick_test_fails_if_it_skips_or_starts_another_program(run_pytest):
    failed = dict.fromkeys(["by_name", "by_path", "in_script", "skip"], "FAILED")
    assert outcomes(run_pytest("quick")) == {"shell": "PASSED", "skipif": "ERROR", **failed}


def test_all_other_tests_are_slow_and_may_do_both(run_pytest):
    assert outcomes(run_pytest("slow")) == {
        "needs": "PASSED",
        "slow_skip": "SKIPPED",
        "elsewhere": "PASSED",
    }


def test_a_file_that_skips_is_an_error(run_pytest, tmp_path):
    (tmp_path / "tests/unit/test_rules.py").write_text(
        "import pytest; pytest.importorskip('made_up_package')"
    )
    assert "A whole file may not skip" in run_pytest("quick")
