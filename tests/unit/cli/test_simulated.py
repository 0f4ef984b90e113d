"""`lab run --world sim` needs no clients and writes the same run folder every time."""

import json
import multiprocessing
import re
import subprocess
import sys
from functools import partial
from pathlib import Path

import numpy as np
import pytest

from lab.api import open_run
from lab.backends.dispatch import format_run_command
from lab.backends.parallel import results_as_completed
from lab.backends.sidecar_limit import sidecar_limit_cores
from lab.backends.simulator import create_jobs, execute_job, history_sha256
from lab.core.series import SERIES
from lab.core.series_types import Need
from lab.experiments.load import load_experiment
from lab.history.history import History
from tests.support.command_line import SET_SHORT, SHORT

pytestmark = pytest.mark.slow

CLIENTS = (
    "docker",
    "kubernetes",
    "kafka",
    "consul",
    "locust",
    "gevent",
    "psutil",
    "requests",
    "tenacity",
)
WITHOUT_CLIENTS = f"""
import sys
sys.modules |= dict.fromkeys({CLIENTS!r})  # importing one of them now fails
from lab.cli.main import main
main()
"""
FILES = {"experiment.json", "history.jsonl", "requests.csv", "verdict.json", "report.html"}


def simulated(folder: Path, *options: str) -> subprocess.CompletedProcess[str]:
    """Simulate a run in a process of its own, in which no client of engine or cluster can be imported."""
    argv = [
        sys.executable,
        "-c",
        WITHOUT_CLIENTS,
        "run",
        "cascade",
        "--world",
        "sim",
        "--out",
        str(folder),
        *SET_SHORT,
        *options,
    ]
    return subprocess.run(argv, capture_output=True, text=True, timeout=600, check=False)


def made(folder: Path, *changes: str) -> Path:
    """Simulate the same run in this process."""
    command = format_run_command(
        "cascade", [*SHORT, *(change for change in changes if not change.startswith("seed="))]
    )
    execute_job(
        create_jobs({1: load_experiment("cascade", [*SHORT, *changes])}, lambda _: command)[1],
        folder,
    )
    return folder


def test_a_simulated_run_needs_no_client_and_leaves_the_folder_of_a_run(tmp_path: Path) -> None:
    ran = simulated(tmp_path / "run", "--json")
    assert ran.returncode in (0, 1), ran.stderr
    assert {path.name for path in (tmp_path / "run").iterdir()} == FILES
    assert "SIMULATED" in ran.stderr
    verdict = json.loads(ran.stdout)["verdict"]
    assert verdict["fidelity"][0].startswith("SIMULATED")
    assert {
        name
        for name, series in SERIES.items()
        if series.origin == "probe" and Need.CONTAINERS not in series.needs
    } == {
        event["series"]
        for event in History.read(tmp_path / "run" / "history.jsonl").events_of("sample")
    }
    page = (tmp_path / "run" / "report.html").read_text()
    assert "simulated: figures from a model" in page[: page.index("Hypothesis")]
    assert (
        history_sha256(tmp_path / "run")
        == history_sha256(made(tmp_path / "here"))
        == history_sha256(made(tmp_path / "again"))
    )


def test_repeats_have_a_seed_and_a_folder_each_and_one_summary(tmp_path: Path) -> None:
    """The pool is so large that not every member is simulated."""
    tight = "shape.cap_multiple=1.6"  # So short an outage starves only nodes with little spare CPU.
    ran = simulated(
        tmp_path / "runs", "--seed", "7", "--repeat", "2", "--set", "agents=3000", "--set", tight
    )
    assert sorted(path.name for path in (tmp_path / "runs").iterdir()) == ["seed-7", "seed-8"]
    assert "fired in 2 of 2" in ran.stdout
    assert "Times count from Kafka's return." in ran.stdout
    assert re.search(r"link 0 .* at -\d+ s", ran.stdout)
    assert "runs as expected: " in ran.stdout
    seventh, eighth = (history_sha256(tmp_path / "runs" / name) for name in ("seed-7", "seed-8"))
    assert (
        seventh != eighth == history_sha256(made(tmp_path / "here", "seed=8", "agents=3000", tight))
    )
    verdict = json.loads((tmp_path / "runs" / "seed-7" / "verdict.json").read_text())
    assert verdict["links"][1]["peak"] == pytest.approx(
        3000 / 10 * open_run(made(tmp_path / "small")).links[1].peak, rel=0.1
    )
    assert "of 5 sampled nodes (of 1,500) ran short of CPU" in verdict["links"][2]["reason"]
    assert any(
        "Gossip is approximated: one member in 7 is simulated" in line
        for line in verdict["fidelity"]
    )


@pytest.mark.parametrize(
    ("cpu", "cores"), [("10m", 0.01), ("0.5", 0.5), ("2", 2.0), ("a lot", None)]
)
def test_a_cpu_limit_on_the_sidecars_is_the_one_component_that_is_simulated(
    cpu: str, cores: float | None, tmp_path: Path
) -> None:
    remedy = Path("manifests/mitigations/sidecar-limit")
    (tmp_path / "kustomization.yml").write_text((remedy / "kustomization.yaml").read_text())
    (tmp_path / "logger.yaml").write_text(
        (remedy / "logger.yaml").read_text().replace("cpu: 15m", f"cpu: {cpu}")
    )
    assert sidecar_limit_cores(str(tmp_path)) == cores
    (tmp_path / "logger.yaml").write_text(
        (tmp_path / "logger.yaml").read_text() + "  minReadySeconds: 3\n"
    )
    assert sidecar_limit_cores(str(tmp_path)) is None


def test_sidecars_with_that_limit_ship_fewer_lines(tmp_path: Path) -> None:
    limited = made(tmp_path / "limited", "components=[manifests/mitigations/sidecar-limit]")
    free, slow = (
        np.nanmax(open_run(run).series("shipped_lines_per_s")["logs"].value)
        for run in (made(tmp_path / "free"), limited)
    )
    assert slow < 0.8 * free


def test_a_job_that_fails_in_another_process_fails_here_and_leaves_no_process() -> None:
    before = set(multiprocessing.active_children())
    with pytest.raises(ValueError, match="four"):
        list(results_as_completed({4: partial(int, "four")}, 600.0, "nothing"))
    assert set(multiprocessing.active_children()) <= before
