"""Drives the command line as a user does, for the cluster tests."""

import json
import shutil
import subprocess
import sys
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path

from lab.adapters import shell
from lab.adapters.clock import SystemClock
from lab.adapters.kafka import Broker
from lab.core.paths import project
from lab.history.history import HISTORY_FILE, History

DEADLINE_S = 180.0
"""A state that an idle machine reaches within 20 s may take this long, so that only a defect misses the deadline."""
CLEAN = {"clusters": ["cascade-lab"], "open_faults": [], "leftovers": []}
SMALL_EXPERIMENT = str(Path(__file__).with_name("small.yaml"))
LAB = [sys.executable, "-m", "lab.cli"]
SMALL = [
    "--set",
    "workload.pods=2",
    "--set",
    "workload.lines_per_request=20",
    "--set",
    "steady_s=10",
    "--set",
    "outage_s=8",
]
SMALL += [
    "--set",
    "faults.0.heal_at_s=8",
    "--set",
    "flood_s=5",
    "--set",
    "recovery_s=15",
    "--set",
    "metastable_after_s=10",
]
SMALL += ["--set", "shape.capped=false"]
"""These settings make a cascade that is cheap to kill. It only has to reach each of its phases."""


@dataclass(frozen=True, slots=True)
class Answer:
    code: int
    text: str

    @property
    def words(self) -> str:
        """Return the text on one line, so that a phrase or a command is found wherever it was wrapped."""
        return " ".join(self.text.replace("\\\n", "").split())


def lab(*arguments: str, timeout_s: float = 900, caller=()) -> Answer:
    """Run the command line as a user would; its output is shown when a test fails."""
    argv = [*caller, *LAB, *arguments]
    ran = subprocess.run(
        argv,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=timeout_s,
        check=False,
    )
    return Answer(ran.returncode, ran.stdout)


def status(caller=()) -> dict[str, list[str]]:
    """Return the lists of `lab status --json`."""
    return lists_of(json.loads(lab("status", "--json", caller=caller).text))


def lists_of(shown):
    """Leave out the counts of nodes and pods, which change while pods start."""
    return {name: shown[name] for name in ("clusters", "open_faults", "leftovers")}


def docker(*words):
    return shell.run(["docker", *words], timeout_s=120).strip()


def set_options(*changes):
    return [word for change in changes for word in ("--set", change)]


def kafka_answers():
    with closing(Broker(SystemClock())) as broker:
        return broker.answers(2.0)


def wait_for(condition, within_s=DEADLINE_S):
    clock = SystemClock()
    end_s = clock.now_s() + within_s
    while not condition():
        assert clock.now_s() < end_s, f"timed out after {within_s} s"
        clock.sleep(0.5)


def verdict(run: Path):
    """Return the run's verdict.json."""
    return dict(json.loads((run / "verdict.json").read_text(encoding="utf-8")))


def build_plain_logger(folder):
    """Copy a user's component with its own image into `folder`, and build the image."""
    shutil.copytree(project() / "tests" / "data" / "plain-logger", folder / "plain-logger")
    subprocess.run(
        ["docker", "build", "--tag", "plain-logger:1", "plain-logger"], check=True, cwd=folder
    )


def lossy_config(folder):
    """Write a config of syslog-ng that gives a line up after 5 s, and return its path."""
    default = (project() / "manifests/shippers/syslog-ng/default.conf").read_text(encoding="utf-8")
    lossy = default.replace(
        'message("$MESSAGE")', 'message("$MESSAGE") config("message.timeout.ms" => "5000")'
    )
    assert lossy != default
    (folder / "lossy.conf").write_text(lossy, encoding="utf-8")
    return folder / "lossy.conf"


def stored_settings(run):
    """Return the settings with which the run's steady phase ended."""
    return History.read(run / HISTORY_FILE).prepared_settings


def assert_cascade_happened(run):
    """Require every link that the cascade expects, under the caps that it asks for."""
    found, sizing = verdict(run), stored_settings(run)["sizing"]
    assert [link["status"] for link in found["links"][:10]] == ["fired"] * 10, found["reasons"]
    assert found["links"][10]["status"] in ("fired", "quiet")
    assert abs(sizing["achieved_multiple"] / sizing["asked_multiple"] - 1) <= 0.051
    assert sizing["core_throttled_share"] <= 0.2
    assert dict(found["logs"])["unaccounted"] == 0
    assert {path.name for path in run.iterdir()} >= {
        "experiment.json",
        "history.jsonl",
        "verdict.json",
        "report.html",
        "requests.csv",
    }
    assert lab("judge", str(run)).code == 0
