"""Tests the routes of `lab serve` without a socket."""

import json
import os
import re
import shutil
import threading
from pathlib import Path

import pytest
from prometheus_client.parser import text_string_to_metric_families

from lab.adapters import plain_http
from lab.adapters.site import LocalSite, host_name, listen
from lab.checkers.judge import judge
from lab.history.history import HISTORY_FILE
from lab.report.serve.live_metrics import LiveMetrics
from lab.report.serve.live_page import HttpReply
from lab.report.template import TEMPLATE_FOLDER
from lab.results.live import ReplayRequest
from lab.results.routes import ReportSite
from lab.results.run_index import ACTIVE_HISTORY_AGE_S_MAX, RunIndex
from tests.support import histories
from tests.support.fakes import FakeClock
from tests.support.histories import baseline, cascade, platform

NOW_S = FakeClock().utc().timestamp()


@pytest.fixture(scope="module")
def two_runs(tmp_path_factory: pytest.TempPathFactory) -> Path:
    place = tmp_path_factory.mktemp("two")
    for number, name in enumerate(("baseline", "cascade")):
        history = getattr(histories, name)().history()
        folder = histories.store(history, place / f"2026011{number}T000000Z-{name}")
        (folder / "verdict.json").write_text(judge(history, None).to_json(), encoding="utf-8")
        os.utime(folder / HISTORY_FILE, (NOW_S - 3600, NOW_S - 3600))
    return place


@pytest.fixture
def runs(two_runs: Path, tmp_path: Path) -> Path:
    """Provide two runs that the test may change."""
    return Path(shutil.copytree(two_runs, tmp_path / "runs"))


@pytest.fixture
def site(runs: Path) -> ReportSite:
    return ReportSite(RunIndex(runs, FakeClock()))


def begun(runs: Path, until_s: float = 200.0, age_s: float = 1.0) -> Path:
    """Store a run in progress, whose history has no end yet."""
    folder = histories.store(
        cascade().stop(until_s).drop_kind("end").history(), runs / "20260112T000000Z-cascade"
    )
    os.utime(folder / HISTORY_FILE, (NOW_S - age_s, NOW_S - age_s))
    return folder


def metrics(site: ReportSite) -> dict[str, dict[str, float]]:
    """Return the values of each metric by name, keyed by the labels that differ between its samples."""
    text = site.answer("/metrics").body.decode()
    return {
        sample.name: {
            ",".join(
                value
                for label, value in other.labels.items()
                if label not in {"experiment", "run", "world"}
            ): other.value
            for other in family.samples
        }
        for family in text_string_to_metric_families(text)
        for sample in family.samples
    }


@pytest.mark.slow
def test_the_report_links_to_logs_that_the_site_serves(tmp_path: Path) -> None:
    story = (
        baseline()
        .add(1, "log_file", name="consul-0", lines=1)
        .add(1, "log_file", name="vault-0", problem="no")
    )
    folder = histories.store(story.history(), tmp_path / "run")
    os.utime(folder / HISTORY_FILE, (NOW_S - 3600, NOW_S - 3600))
    (folder / "logs").mkdir()
    (folder / "logs/consul-0.log").write_text("stepping down")
    (folder / "other.log").touch()
    site = ReportSite(RunIndex(tmp_path, FakeClock()))
    [link] = re.findall(r'href="(logs/[^"]+)"', site.answer("/runs/run/report.html").body.decode())
    assert site.answer(f"/runs/run/{link}").body == b"stepping down"
    assert site.answer("/runs/run/logs/..%2Fother.log").status == 404


def test_the_first_page_lists_the_runs_newest_first(site: ReportSite) -> None:
    page = site.answer("/").body.decode()
    assert re.findall(r'href="/runs/([^/"]+)/report.html"', page) == [
        "20260111T000000Z-cascade",
        "20260110T000000Z-baseline",
    ]
    assert "deviated" in page
    assert "<b>running</b>" not in page


def test_an_empty_folder_says_how_to_start(tmp_path: Path) -> None:
    assert (
        "lab run cascade"
        in ReportSite(RunIndex(tmp_path / "none", FakeClock())).answer("/").body.decode()
    )


def test_stored_files_are_given_with_their_type(site: ReportSite) -> None:
    answer = site.answer("/runs/20260111T000000Z-cascade/verdict.json")
    assert (answer.status, answer.kind) == (200, "application/json")
    assert json.loads(answer.body)["verdict"] == "deviated"


@pytest.mark.parametrize(
    "address",
    [
        "/nothing",
        "/runs/x/report.html",
        "/runs/../runs/verdict.json",
        "/runs/%2e%2e/history.jsonl",
        "/runs/..%2f20260111T000000Z-cascade/verdict.json",
        "/runs/20260111T000000Z-cascade/../../secret",
        "/runs/20260111T000000Z-cascade/%2e%2e%2fsecret.txt",
        "/runs/20260111T000000Z-cascade/locust.csv",
        "/diff?a=20260111T000000Z-cascade",
        "/diff?a=20260111T000000Z-cascade&b=..",
        "//etc/passwd",
    ],
)
def test_only_the_files_of_a_run_are_served(site: ReportSite, runs: Path, address: str) -> None:
    (runs.parent / "secret.txt").write_text("secret")
    answer = site.answer(address)
    assert answer.status == 404
    assert b"secret\n" not in answer.body


def test_requested_path_is_escaped(site: ReportSite) -> None:
    assert b"<script>alert" not in site.answer("/<script>alert(1)</script>").body


def test_active_run_is_exposed_as_metrics_in_base_units(site: ReportSite, runs: Path) -> None:
    begun(runs)
    assert "<b>running</b>" in site.answer("/").body.decode()
    served = metrics(site)
    assert served["cascade_lab_run_active"] == {"": 1.0}
    assert served["cascade_lab_run_phase"] == {"recovery": 1.0}
    assert served["cascade_lab_run_clock_seconds"][""] == pytest.approx(199.5, abs=1)
    assert served["cascade_lab_evictions_total"] == {"lab": 40.0}
    assert served["cascade_lab_fault_open"] == {"pause-broker,kafka": 0.0}
    assert served["cascade_lab_node_ready"]["cascade-lab-worker2"] == 0.0
    assert 0.0001 < served["cascade_lab_kafka_answer_seconds"]["broker"] < 0.1
    assert served["cascade_lab_samples_missing_total"]["kafka_answer_ms"] == 45.0


def test_missing_value_is_not_exposed_as_the_previous_one(site: ReportSite, runs: Path) -> None:
    begun(runs, until_s=80.0)
    served = metrics(site)
    assert "cascade_lab_kafka_answer_seconds" not in served
    assert served["cascade_lab_fault_open"] == {"pause-broker,kafka": 1.0}


def test_metrics_follow_a_history_as_it_grows(site: ReportSite, runs: Path) -> None:
    folder = begun(runs)
    assert metrics(site)["cascade_lab_run_active"] == {"": 1.0}
    with (folder / HISTORY_FILE).open("a", encoding="utf-8") as file:
        file.write(
            json.dumps(
                {
                    "seq": 10**6,
                    "at_s": 201.0,
                    "kind": "end",
                    "cause": None,
                    "status": "completed",
                    "reason": "",
                }
            )
            + "\n"
        )
    os.utime(folder / HISTORY_FILE, (NOW_S, NOW_S))
    assert metrics(site) == {"cascade_lab_run_active": {"": 0.0}}


def test_killed_run_is_not_reported_as_active(site: ReportSite, runs: Path) -> None:
    begun(runs, age_s=ACTIVE_HISTORY_AGE_S_MAX + 1)
    assert metrics(site) == {"cascade_lab_run_active": {"": 0.0}}
    assert "<b>running</b>" not in site.answer("/").body.decode()


def test_a_replay_serves_metrics_from_the_first_scrape_until_its_end(runs: Path) -> None:
    clock = FakeClock()
    site = ReportSite(RunIndex(runs, clock), ReplayRequest("20260111T000000Z-cascade", 10.0))
    assert metrics(site)["cascade_lab_run_phase"] == {"steady": 1.0}
    clock.sleep(8)
    site.answer(
        "/runs/20260111T000000Z-cascade/replay?speed=10"
    )  # A viewer shares the replay, and takes no events from the metrics.
    assert metrics(site)["cascade_lab_fault_open"] == {"pause-broker,kafka": 1.0}
    clock.sleep(12)
    assert metrics(site)["cascade_lab_node_ready"]["cascade-lab-worker2"] == 0.0
    clock.sleep(100)
    assert metrics(site) == {"cascade_lab_run_active": {"": 0.0}}


def test_an_active_run_takes_precedence_over_a_replay(site: ReportSite, runs: Path) -> None:
    site.answer("/runs/20260110T000000Z-baseline/replay")
    assert metrics(site)["cascade_lab_run_phase"] == {"steady": 1.0}
    begun(runs)
    assert metrics(site)["cascade_lab_run_phase"] == {"recovery": 1.0}


def test_the_dashboard_asks_only_for_metrics_that_are_served() -> None:
    served: set[str] = set()
    for story in (cascade(), platform()):
        newest = LiveMetrics("x")
        for (
            event
        ) in story.history().events:  # at the end of a cascade not every question has an answer
            if event.kind == "phase":
                served |= {
                    sample.name for family in newest.metric_families() for sample in family.samples
                }
            newest.observe([event])
    board = json.loads((TEMPLATE_FOLDER / "dashboard.json").read_text(encoding="utf-8"))
    asked = set(
        re.findall(
            r"cascade_lab_[a-z_]+", json.dumps([panel["targets"] for panel in board["panels"]])
        )
    )
    assert len(asked) > 20
    assert asked <= served


@pytest.mark.slow
def test_a_simulated_run_is_labelled_wherever_it_is_listed(site: ReportSite, runs: Path) -> None:
    story = baseline().opened(world="simulated")
    histories.store(story.history(), runs / "20260113T000000Z-baseline-sim")
    page = site.answer("/").body.decode()
    assert page.count("<small>baseline (simulated)</small>") == 1
    compared = site.answer(
        "/diff?a=20260110T000000Z-baseline&b=20260113T000000Z-baseline-sim"
    ).body.decode()
    assert "baseline, compared with baseline (simulated)" in compared


@pytest.mark.slow
def test_damaged_folders_are_listed_with_a_reason_and_do_not_affect_others(
    site: ReportSite, runs: Path
) -> None:
    for name, content in {
        "20260201T000000Z-bytes": b'{"seq":0,"at_s":0,"kind":"caf\xe9","cause":null}\n',
        "20260202T000000Z-newer": b'{"seq":0,"at_s":0,"kind":"run","cause":null,"format":99}\n',
        "20260203T000000Z-empty": b"",
    }.items():
        (runs / name).mkdir()
        (runs / name / HISTORY_FILE).write_bytes(content)
        os.utime(runs / name / HISTORY_FILE, (NOW_S, NOW_S))
    (runs / "20260204T000000Z-gone").symlink_to("nowhere")
    latin = Path(os.fsdecode(os.fsencode(runs) + b"/20260205T000000Z-caf\xe9"))
    histories.store(baseline().history(), latin)
    os.utime(latin / HISTORY_FILE, (NOW_S - 3600, NOW_S - 3600))
    page = site.answer("/").body.decode()
    assert page.count("cannot be read:") == 3
    assert "it has format 99; this lab reads formats up to 2" in page
    addresses = re.findall(r'href="(/runs/[^"]+/report.html)"', page)
    assert [site.answer(address).status for address in addresses] == [200, 200, 200]
    assert "caf%E9" in addresses[0]
    assert metrics(site) == {"cascade_lab_run_active": {"": 0.0}}
    begun(runs)
    assert metrics(site)["cascade_lab_run_active"] == {"": 1.0}


def test_unreadable_folder_is_listed_with_a_reason(
    site: ReportSite, runs: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    looked_at = Path.is_file

    def is_file(path: Path) -> bool:
        if path.parent.name.endswith("baseline"):
            raise PermissionError(13, "Permission denied")
        return looked_at(path)

    monkeypatch.setattr(
        Path, "is_file", is_file
    )  # root, who runs the tests in a container, may look into every folder
    page = site.answer("/").body.decode()
    assert "cannot be read: Permission denied" in page
    assert "20260111T000000Z-cascade/report.html" in page


def test_a_page_that_cannot_be_made_says_why(site: ReportSite, runs: Path) -> None:
    (runs / "20260111T000000Z-cascade" / HISTORY_FILE).write_text("nonsense\n")
    answer = site.answer("/runs/20260111T000000Z-cascade/report.html")
    assert answer.status == 404
    assert b"line 1 is not an event" in answer.body


def test_a_further_host_name_is_answered_and_the_refusal_of_others_names_the_option() -> None:
    site = LocalSite(
        lambda _: HttpReply(200, "text/plain", b"page"),
        listen(0),
        [host_name("https://Lab.Example:8443/")],
    )
    threading.Thread(target=site.serve, args=(0.01,)).start()
    try:
        port = int(site.address.rstrip("/").rpartition(":")[2])
        replies = [
            plain_http.request("GET", port, "/", timeout_s=30, headers={"Host": host})
            for host in ("lab.example:80", "b.example")
        ]
    finally:
        site.close()
    assert [reply.status for reply in replies] == [200, 403]
    assert b"lab serve --allow-host NAME" in replies[1].body


def test_every_spelling_of_the_loopback_address_is_this_machine() -> None:
    local = (
        "localhost",
        "LOCALHOST.:80",
        "127.0.0.2",
        "[::1]",
        "[0:0:0:0:0:0:0:1]:8321",
        "[::ffff:127.0.0.1]",
    )
    foreign = ("localhost.example", "127.0.0.1.example", "[::2]", "192.0.2.1", "")
    site = LocalSite(lambda _: HttpReply(200, "text/plain", b"page"), listen(0))
    threading.Thread(target=site.serve, args=(0.01,)).start()
    try:
        port = int(site.address.rstrip("/").rpartition(":")[2])
        statuses = {
            host: plain_http.request("GET", port, "/", timeout_s=30, headers={"Host": host}).status
            for host in (*local, *foreign)
        }
    finally:
        site.close()
    assert statuses == dict.fromkeys(local, 200) | dict.fromkeys(foreign, 403)
