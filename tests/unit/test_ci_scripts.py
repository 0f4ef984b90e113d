"""Tests the scripts in .ci with the real Makefile, in a checkout whose programs are fakes."""

import os
import shutil
import signal
import subprocess

import pytest

from lab.core.paths import project

FAKE_LAB = """#!/usr/bin/env bash
echo "$*" >>calls
[ "$1" = run ] || exit 0
if [ -n "${HANGS:-}" ]; then
  trap 'trap "" INT; sleep 0.05; echo healed >>calls; exit 4' INT
  echo hanging
  for _ in {1..500}; do sleep 0.02; done
fi
codes=($RUN_CODES)
exit "${codes[$(grep -c ^run calls) - 1]}"
"""
FAKE_PYTEST = """#!/usr/bin/env bash
echo "cluster tests" >>calls
exit "${TESTS_CODE:-0}"
"""
FAKE_CHECK = """
check:
	@echo check >>calls; exit $${CHECK_CODE:-0}
"""
CASCADE = "run cascade --stop-early"
SMALL_CASCADE = "run small-cascade --stop-early"
CLUSTER_TESTS = "cluster tests"


class Checkout:
    """Holds a copy of the scripts and the Makefile. Each fake program logs its calls."""

    def __init__(self, root):
        self.root = root
        shutil.copytree(project() / ".ci", root / ".ci")
        makefile = (project() / "Makefile").read_text(encoding="utf-8")
        (root / "Makefile").write_text(makefile + FAKE_CHECK)

        # Make installs nothing if the marks in .venv are at least as new as these files.
        for name in ("uv.lock", "pyproject.toml", "scripts/bootstrap", "calls"):
            self.write(name, "")
        for name in (".venv/.runtime", ".venv/.ready"):
            self.write(name, "")
        for name, text in (("lab", FAKE_LAB), ("pytest", FAKE_PYTEST)):
            self.write(f".venv/bin/{name}", text)

    def write(self, name, text):
        file = self.root / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
        file.chmod(0o755)

    def start(self, script, **variables):
        return subprocess.Popen(
            [self.root / ".ci" / script],
            env={**os.environ, **variables},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            text=True,
            start_new_session=True,
        )

    def run(self, script, **variables):
        with self.start(script, **variables) as process:
            process.communicate(timeout=20)
        return process.returncode

    @property
    def calls(self):
        return (self.root / "calls").read_text().splitlines()


@pytest.fixture
def checkout(tmp_path):
    return Checkout(tmp_path / "a checkout")


@pytest.mark.parametrize(
    ("run_codes", "exit_code", "runs"),
    [
        ("0", 0, 1),
        ("2 0", 0, 2),
        ("2 2", 2, 2),
        ("3 0", 0, 2),
        ("4 0", 0, 2),
        ("3 1", 1, 2),
        ("3 3 0", 3, 2),
        ("4 3 0", 3, 2),
        ("1 0", 1, 1),
        ("5 0", 5, 1),
        ("70 0", 70, 1),
    ],
)
def test_only_a_run_without_a_verdict_is_repeated_once(checkout, run_codes, exit_code, runs):
    assert checkout.run("prove-collapse", RUN_CODES=run_codes) == exit_code
    assert checkout.calls == [CASCADE, SMALL_CASCADE][:runs]


def test_a_failed_installation_is_not_taken_for_a_run_without_a_verdict(checkout):
    (checkout.root / ".venv/.runtime").unlink()
    checkout.write("scripts/bootstrap", "#!/bin/sh\necho install >>calls\nexit 3\n")

    assert checkout.run("prove-collapse") == 2
    assert checkout.calls == ["install"]


def test_the_cluster_tests_follow_the_collapse(checkout):
    assert checkout.run("run", RUN_CODES="0") == 0
    assert checkout.calls == ["check", CASCADE, CLUSTER_TESTS, "down"]


@pytest.mark.parametrize(
    ("variables", "last_step"),
    [({"RUN_CODES": "1"}, CASCADE), ({"RUN_CODES": "0", "TESTS_CODE": "1"}, CLUSTER_TESTS)],
)
def test_a_failed_step_fails_ci_and_the_lab_is_removed(checkout, variables, last_step):
    assert checkout.run("run", **variables) != 0
    assert checkout.calls[-2:] == [last_step, "down"]


def test_a_failed_check_leaves_the_lab_alone(checkout):
    assert checkout.run("run", CHECK_CODE="1") != 0
    assert checkout.calls == ["check"]


def test_after_ctrl_c_the_run_heals_and_is_not_repeated(checkout):
    with checkout.start("run", HANGS="1") as process:
        assert "hanging\n" in process.stdout
        os.killpg(process.pid, signal.SIGINT)
        process.communicate(timeout=20)

    assert process.returncode == 4
    assert checkout.calls == ["check", CASCADE, "healed", "down"]
