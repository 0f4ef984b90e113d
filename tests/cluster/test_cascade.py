"""Proves the collapse, a fix and the control with the README's commands: `make test-cascade`. This needs an idle machine.

The tests run in this order, and repeat no command. `runs/test-cascade-UTC` keeps the runs, each command's output, and `commands.jsonl` with
the exit codes and durations.
"""

import json
import subprocess
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path

import pytest

from lab.adapters import plain_http
from lab.adapters.clock import SystemClock
from lab.adapters.consul import ConsulClient
from lab.checkers import speed
from lab.checkers.poison import PHANTOMS_MIN
from lab.checkers.run_times import RunTimes
from lab.checkers.series import (
    has_enough_samples,
    peak_value,
    samples_after_steady,
    series_percentile,
)
from lab.clusters.kind import bring_up
from lab.clusters.kind.cluster import open_main
from lab.core import paths
from lab.core.nodes import PODS_SLICE
from lab.history.history import History
from lab.report.fix_effect import FIX_FILE
from tests.cluster.command import (
    LAB,
    assert_cascade_happened,
    lab,
    stored_settings,
    verdict,
    wait_for,
)
from tests.cluster.cpu_limits import CASCADE_WEIGHTS, NO_LIMITS, cpu_limits

pytestmark = [pytest.mark.cluster, pytest.mark.long]

NODES = 7
COMMAND_TIMEOUT_S = 3600
CLOCK = SystemClock()


@dataclass(frozen=True, slots=True)
class Finished:
    """Holds a command's exit code, its output, and the folders of the runs that it made."""

    code: int
    output: str
    runs: list[Path]

    def only_run(self):
        """Require that the command succeeded with exactly one run, and return its folder."""
        assert self.code == 0, self.output
        assert len(self.runs) == 1, self.runs
        return self.runs[0]


def run_command(workdir, name, *arguments):
    """Run `lab` in this directory, and keep its output in `name`.txt."""

    def runs():
        return {history.parent.resolve() for history in workdir.glob("runs/*/history.jsonl")}

    earlier, output, started_s = runs(), workdir / f"{name}.txt", CLOCK.now_s()
    with output.open("w") as file:
        ran = subprocess.run(
            [*LAB, *arguments],
            cwd=workdir,
            stdout=file,
            stderr=subprocess.STDOUT,
            timeout=COMMAND_TIMEOUT_S,
            check=False,
        )
    record = {
        "command": " ".join(["lab", *arguments]),
        "exit_code": ran.returncode,
        "duration_s": round(CLOCK.now_s() - started_s, 1),
    }
    made = sorted(runs() - earlier)
    with (workdir / "commands.jsonl").open("a") as file:
        file.write(json.dumps({**record, "runs": [folder.name for folder in made]}) + "\n")
    return Finished(ran.returncode, output.read_text(encoding="utf-8"), made)


@pytest.fixture(scope="module")
def workdir():
    """Start the lab, and return a new working directory, in which `--fix` finds no older run."""
    folder = paths.project() / "runs" / f"test-cascade-{CLOCK.utc():%Y%m%dT%H%M%SZ}"
    folder.mkdir(parents=True)
    started = run_command(folder, "up", "up")
    assert started.code == 0, started.output
    return folder


@pytest.fixture(scope="module")
def cascade(workdir):
    return run_command(workdir, "cascade", "run", "cascade", "--stop-early")


def test_the_platform_collapses(cascade):
    assert_cascade_happened(cascade.only_run())


def test_the_cascade_measures_what_its_verdict_rests_on(cascade):
    folder = cascade.only_run()
    history, cluster = History.read(folder / "history.jsonl"), open_main()
    times = RunTimes.from_history(history)
    assert times is not None
    assert history.targets("pods_cpu_weight") == sorted(cluster.app_nodes)
    assert speed.reference_settings(history)
    assert has_enough_samples(samples_after_steady(history.samples(speed.SERIES), times))
    weights = samples_after_steady(history.samples("pods_cpu_weight"), times)
    assert has_enough_samples(weights)
    assert series_percentile(weights, 0.5) == pytest.approx(CASCADE_WEIGHTS[PODS_SLICE], rel=0.01)
    assert list(history.events_of("cpu_weight")) == []
    assert list(history.events_of("cpu_setting")) == []


def test_the_pool_is_poisoned_by_a_cheap_stand_in_and_no_server_is_killed(cascade):
    folder = cascade.only_run()
    history = History.read(folder / "history.jsonl")
    assert verdict(folder)["links"][5]["evidence"]["poisoned_at_s"] is not None
    assert series_percentile(history.samples("stand_in_cpu_cores"), 0.99) < 0.15
    assert peak_value(history.samples("stand_in_memory_bytes")) < 100e6
    assert history.first_event("service_exit", reason="OOMKilled") is None


def test_the_cascade_leaves_a_usable_lab(cascade):
    experiment, cluster = (
        History.read(cascade.only_run() / "history.jsonl").header["experiment"],
        open_main(),
    )
    assert cpu_limits(cluster) == NO_LIMITS
    shown = json.loads(lab("status", "--json").text)
    assert (shown["nodes_ready"], shown["nodes"], shown["pods_wanted"]) == (
        NODES,
        NODES,
        experiment["workload"]["pods"],
    )
    assert shown["pods_running"] > 0
    wait_for(
        lambda: (
            plain_http.request("GET", cluster.endpoints.balancer, "/", timeout_s=30).status == 200
        ),
        10,
    )
    assert bring_up.why_unusable(cluster) is None
    assert cluster.pristine_pods() == experiment["workload"]["pods"]

    # A pool that is still poisoned lists hundreds of stale members, and keeps the machine busy.
    with closing(ConsulClient(cluster.endpoints.consul_servers)) as consul:
        assert list(consul.members().values()).count("alive") < PHANTOMS_MIN


def test_a_quota_on_kafka_prevents_the_collapse_at_the_same_multiple(workdir, cascade):
    collapsed = cascade.only_run()  # Without a collapse, the fix would prove nothing.
    fixed = run_command(workdir, "fix", "run", "cascade", "--fix", "broker-quota").only_run()
    _assert_platform_held(fixed)
    found = verdict(fixed)
    assert [link["status"] for link in found["links"][:2]] == ["fired", "fired"]
    assert found["quota"]["throttled_s"] > 0
    own, first = stored_settings(fixed)["sizing"], stored_settings(collapsed)["sizing"]
    assert not own["fixed"]
    assert own["asked_multiple"] == first["asked_multiple"]
    assert own["planned_flood_s"] == first["planned_flood_s"]
    (compared,) = json.loads((fixed / FIX_FILE).read_text(encoding="utf-8"))["unfixed"]
    assert compared["links"][3]["fired_at_s"] == verdict(collapsed)["links"][3]["fired_at_s"]


def test_a_new_gossip_key_ends_the_incident(workdir):
    run = run_command(workdir, "incident", "run", "incident")
    found = verdict(run.only_run())
    assert 5 in found["links"][10]["evidence"]["still_out"]
    assert found["recovery"]["status"] == "recovered", found["recovery"]["reason"]


def test_the_platform_holds_on_an_ordinary_day(workdir):
    folder = run_command(workdir, "ordinary-day", "run", "ordinary-day").only_run()
    _assert_platform_held(folder)
    faults = History.read(folder / "history.jsonl").events_of("fault")
    assert {event["fault"] for event in faults if event["change"] == "witnessed"} == {
        "pause-broker",
        "rolling-update",
    }


def _assert_platform_held(folder):
    found = verdict(folder)
    assert found["verdict"] == "held", found["reasons"]
    assert [link["status"] for link in found["links"][3:11]] == ["quiet"] * 8, found["reasons"]
    assert found["logs"]["unaccounted"] == 0
