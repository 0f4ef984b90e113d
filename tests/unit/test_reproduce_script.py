"""Tests scripts/reproduce in a checkout whose `lab` is a fake."""

import os
import shutil
import signal
import subprocess

import pytest

from lab.core.paths import project

FAKE_LAB = """#!/usr/bin/env bash
call=$1; [ "$1" != run ] || call="run $2"
echo "$call" >>"$CALLS"
case $1 in
  run) [ "$call" = "${FAILS:-}" ] && [ "$CODE" = 2 ] && exit 2
       out=${!#}; mkdir "$out"; : >"$out/history.jsonl"; [ "$call" = "${FAILS:-}" ] || : >"$out/report.html" ;;
  report) : >"$2/report.html" ;;
  export) mkdir "$2/$4" ;;
  diff) : >"$5" ;;
esac
if [ "$call" = "${HANGS:-}" ]; then
  trap 'trap "" INT TERM; sleep 0.05; echo healed >>"$CALLS"; exit 4' INT TERM
  echo hanging
  for _ in {1..500}; do sleep 0.02; done
fi
[ "$call" != "${FAILS:-}" ] || exit "$CODE"
"""
RESULTS = {"history.jsonl", "report.html", "openmetrics", "csv", "junit"}


class Checkout:
    def __init__(self, folder):
        self.root, self.cwd, self.log = (
            folder / "a checkout",
            folder / "else where",
            folder / "calls",
        )
        self.lab, self.out = self.root / ".venv/bin/lab", self.cwd / "my results"
        for path in (self.lab.parent, self.root / "scripts", self.cwd):
            path.mkdir(parents=True)
        self.script = shutil.copy(project() / "scripts/reproduce", self.root / "scripts")
        self.lab.write_text(FAKE_LAB)
        self.lab.chmod(0o755)
        self.log.touch()

    def start(self, arguments=("my results",), **variables):
        env = {**os.environ, "CALLS": str(self.log), **variables}
        pipes = {
            "stdin": subprocess.DEVNULL,
            "stdout": subprocess.PIPE,
            "stderr": subprocess.STDOUT,
        }
        return subprocess.Popen(
            [self.script, *arguments],
            cwd=self.cwd,
            env=env,
            text=True,
            start_new_session=True,
            **pipes,
        )

    def run(self, *arguments, **variables):
        with self.start(*arguments, **variables) as script:
            self.output = script.communicate(timeout=20)[0]
        return script.returncode

    @property
    def calls(self):
        return [call for call in self.log.read_text().splitlines() if call != "export"]


@pytest.fixture
def checkout(tmp_path):
    return Checkout(tmp_path)


def names(folder):
    return {path.name for path in folder.iterdir()}


def test_both_runs_their_exports_and_the_diff_end_up_in_one_folder(checkout):
    assert checkout.run() == 0
    assert checkout.calls == ["up", "run ordinary-day", "run cascade", "diff", "down"]
    assert names(checkout.out) == {"ordinary-day", "cascade", "diff.html"}
    assert names(checkout.out / "ordinary-day") == names(checkout.out / "cascade") == RESULTS


def test_the_default_folder_is_in_runs(checkout):
    assert checkout.run(()) == 0
    assert len(list(checkout.cwd.glob("runs/*-reproduce/diff.html"))) == 1


@pytest.mark.parametrize(
    ("call", "code"),
    [("run ordinary-day", 1), ("run ordinary-day", 4), ("run cascade", 70), ("down", 4)],
)
def test_a_failure_sets_the_exit_code_but_costs_no_report(checkout, call, code):
    assert checkout.run(FAILS=call, CODE=str(code)) == code
    assert names(checkout.out / "ordinary-day") == names(checkout.out / "cascade") == RESULTS
    assert checkout.calls[-2:] == ["diff", "down"]
    assert ("was not removed" in checkout.output) == (call == "down")


def test_a_refused_control_leaves_the_cascade_without_a_diff(checkout):
    assert checkout.run(FAILS="run ordinary-day", CODE="2") == 2
    assert (names(checkout.out), checkout.calls[-1]) == ({"cascade"}, "down")


def test_a_lab_that_did_not_start_is_removed(checkout):
    assert checkout.run(FAILS="up", CODE="4") == 4
    assert (checkout.calls, checkout.out.exists()) == (["up", "down"], False)


def test_a_fresh_clone_is_installed_first(checkout):
    checkout.lab.rename(checkout.root / "fake")
    (checkout.root / "Makefile").write_text(
        "lab-up:\n\tcp -p fake .venv/bin/lab && .venv/bin/lab up\n"
    )
    assert checkout.run() == 0
    assert checkout.calls[:2] == ["up", "run ordinary-day"]


@pytest.mark.parametrize(
    ("send", "number"),
    [(os.killpg, signal.SIGINT), (os.kill, signal.SIGTERM), (os.kill, signal.SIGHUP)],
)
@pytest.mark.parametrize("call", ["up", "run ordinary-day"])
def test_after_a_signal_the_command_heals_and_then_the_lab_is_removed(checkout, call, send, number):
    with checkout.start(HANGS=call) as script:
        assert script.stdout.readline() == "hanging\n"
        send(script.pid, number)
        assert script.wait(timeout=5) == 4
    assert checkout.calls[-3:] == [call, "healed", "down"]


@pytest.mark.parametrize(
    ("arguments", "code"),
    [(["--help"], 0), (["--out"], 2), (["a", "b"], 2), ([""], 2), ([".."], 2)],
)
def test_help_and_wrong_arguments_do_not_touch_the_lab(checkout, arguments, code):
    assert (checkout.run(arguments), checkout.calls) == (code, [])
    assert checkout.output
