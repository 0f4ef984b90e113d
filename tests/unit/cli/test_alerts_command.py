"""Tests `lab alerts` with a real Prometheus, on a made-up cascade.

Kafka returns at 95 s on the run clock, the first node is NotReady at +17 s, and the first pod is evicted at +27 s.
"""

import json
import os
import signal
import subprocess
import sys
import xml.etree.ElementTree as ET

import psutil
import pytest

from lab import api
from lab.alerts.check import OWN_RULES
from lab.alerts.rules import load_rules
from lab.core.paths import project
from lab.history.scrapes import Series, difference_fields
from tests.support import histories

needs_prometheus = pytest.mark.needs("prometheus")


def with_scrapes(story):
    """Add a target that is scraped every 5 s, and fails from 100 to 200 s."""
    story, before = story.copy(), {}
    for at_s in range(0, int(histories.END), 5):
        now = {Series.of("up", {}): float(not 100 <= at_s < 200)}
        if now[Series.of("up", {})]:
            now[Series.of("kube_node_info", {"node": "a"})] = 1.0
            now[Series.of("kube_pod_info", {"pod": "old" if at_s < 80 else "new"})] = 1.0
        fields = difference_fields(before, now)
        story.add(at_s, "target_scrape", target={"job": "state"}, interval_s=5, **fields)
        before = now
    return story.history()


@pytest.fixture(scope="module")
def cascade(tmp_path_factory):
    return histories.store(with_scrapes(histories.cascade()), tmp_path_factory.mktemp("r") / "run")


def rule_file(folder, *rules):
    file = folder / "rules.json"
    content = {"groups": [{"name": "g", "interval": "5s", "rules": rules}]}
    file.write_text(json.dumps(content, indent=1), encoding="utf-8")
    return file


CASES = {
    "Early": ({"expr": "up == 0"}, "fired", 5),
    "Late": ({"expr": "up == 0", "for": "30s"}, "fired", 35),
    "TooShort": ({"expr": "up == 0", "for": "15m"}, "pending", None),
    "Gap": ({"expr": "absent(kube_node_info)"}, "fired", 5),
    "Recorded": ({"expr": "job:down:twice > 1"}, "fired", 5),
    "Quiet": ({"expr": "up > 1"}, "quiet", None),
    "NoTaint": ({"expr": 'kube_node_spec_taint{key="lost"}'}, "quiet", None),
    "Watchdog": ({"expr": "vector(1)"}, "noise", -75),
    "SlowNoise": ({"expr": "up >= 0", "for": "1m"}, "noise", -15),
    "Unknown": ({"expr": "node_load1 > 1"}, "no data", None),
    "OtherJob": ({"expr": 'absent(up{job="apiserver"})'}, "no data", None),
    "Unless": ({"expr": "kube_pod_info unless on (pod) node_load1"}, "no data", None),
    "RecordedUnknown": ({"expr": "load:or_zero == 0"}, "no data", None),
    "HalfKnown": ({"expr": "absent(node_load1) or up == 0"}, "fired", 5),
    "Ambiguous": ({"expr": '{job="state"} * on (job) {job="state"} > 1'}, "no data", None),
}


@needs_prometheus
def test_each_alert_gets_its_status_and_time(cascade, tmp_path):
    file = rule_file(
        tmp_path,
        *({"alert": name, **fields} for name, (fields, _, _) in CASES.items()),
        {"record": "job:down:twice", "expr": "2 * job:down"},
        {"record": "job:down", "expr": "count by (job) (up == 0)"},
        {"record": "load:or_zero", "expr": "node_load1 or vector(0)"},
    )

    (run,) = api.check_alerts(cascade, rules=file).runs

    alerts = {alert.name: alert for alert in run.alerts}
    assert {name: (alert.status, alert.fired_at_s) for name, alert in alerts.items()} == {
        name: (status, at_s) for name, (_, status, at_s) in CASES.items()
    }
    assert (alerts["Early"].lead_s, alerts["Late"].lead_s) == (12, -18)
    assert alerts["TooShort"].pending_s == 95
    assert [(each.begin_s, each.end_s) for each in alerts["Recorded"].periods] == [(5, 105)]
    assert alerts["OtherJob"].missing == ['up{job="apiserver"}']
    assert alerts["RecordedUnknown"].missing == ["node_load1"]
    assert "many-to-many" in alerts["Ambiguous"].error
    assert not [child for child in psutil.Process().children() if "prometheus" in child.name()]


@needs_prometheus
@pytest.mark.parametrize(("wait", "code"), [("20s", 0), ("25s", 1)])
def test_the_exit_code_says_whether_an_alert_fired_before_the_first_eviction(
    lab, cascade, tmp_path, wait, code
):
    rules = [
        {"alert": "<b>Down", "expr": "up == 0", "for": wait},
        {"alert": "Watchdog", "expr": "1"},
    ]
    file = rule_file(tmp_path, *rules)

    answer = lab("alerts", cascade, "--rules", file, "--junit", "junit.xml")

    assert answer.code == code
    assert ("No alert warned in time" in answer.out) == bool(code)
    assert "Short timer: a node is NotReady after 12 s" in answer.out
    assert ET.parse(tmp_path / "junit.xml").getroot().get("failures") == str(code)
    page = (cascade / "alerts.html").read_text(encoding="utf-8")
    assert f"firing from +{5 + int(wait[:-1])}\N{NO-BREAK SPACE}s" in page
    assert "<b>Down" not in page


@needs_prometheus
def test_many_rules_fit_one_screen_and_json_has_them_all(lab, cascade, tmp_path):
    calm = histories.store(with_scrapes(histories.baseline()), tmp_path / "calm")
    file = rule_file(tmp_path, *({"alert": f"A{n}", "expr": "node_load1"} for n in range(100)))

    text = lab("alerts", cascade, calm, "--rules", file).out
    result = json.loads(lab("alerts", calm, "--rules", file, "--json").out)

    assert len(text.splitlines()) <= 40
    assert "no data 100" in text
    assert (result["exit_code"], len(result["runs"][0]["alerts"])) == (0, 100)


@needs_prometheus
def test_a_wrong_expression_is_named_with_its_file_and_line(lab, cascade, tmp_path):
    file = tmp_path / "rules.yaml"
    file.write_text("groups:\n- name: g\n  rules:\n  - {alert: A, expr: rat(up)}", encoding="utf-8")

    answer = lab("alerts", cascade, "--rules", file)

    assert answer.code == 2
    assert f"{file}:4: " in answer.text
    assert "unknown function" in answer.text


@needs_prometheus
def test_a_range_does_not_see_the_samples_before_the_first_sizing(tmp_path):
    run = histories.store(
        with_scrapes(histories.baseline().copy().add(12, "sizing")), tmp_path / "r"
    )
    file = rule_file(
        tmp_path, {"alert": "A", "expr": "min_over_time(timestamp(up)[1h:1s]) % 60 < 12"}
    )

    assert api.check_alerts(run, rules=file).runs[0].alerts[0].status == "quiet"


def test_a_run_without_standard_metrics_says_so(lab, tmp_path):
    answer = lab("alerts", histories.store(histories.baseline().history(), tmp_path / "old"))

    assert answer.code == 2
    assert "the run has no standard metrics" in answer.text


@needs_prometheus
def test_prometheus_listens_on_loopback_and_ends_with_a_killed_lab(tmp_path):
    script = (
        "from lab.adapters.prometheus import temporary_prometheus\n"
        "with temporary_prometheus('prometheus'): input('ready\\n')"
    )
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    environment = {**os.environ, "TMPDIR": str(tmp_path)}
    with subprocess.Popen([sys.executable, "-uc", script], env=environment, **pipes) as lab:
        assert lab.stdout.readline() == b"ready\n"
        (server,) = psutil.Process(lab.pid).children()
        processes = [server, *server.children()]
        listening = [each.laddr.ip for each in server.net_connections() if each.status == "LISTEN"]
        lab.send_signal(signal.SIGKILL)

    assert listening == ["127.0.0.1"]
    _, alive = psutil.wait_procs(processes, timeout=10)
    assert [each for each in alive if each.status() != psutil.STATUS_ZOMBIE] == []


@pytest.mark.needs("promtool")
def test_prometheus_accepts_the_labs_rules_and_each_has_a_next_step():
    file = project() / OWN_RULES
    subprocess.run(["promtool", "check", "rules", file], check=True, capture_output=True)
    assert all(rule.annotations["next_step"] for rule in load_rules([file]))


@needs_prometheus
def test_the_labs_rules_are_quiet_on_the_recorded_ordinary_day(lab):
    assert "expected held: as expected" in lab("example", "--ordinary-day").text
    (run,) = api.check_alerts("runs/example-ordinary-day").runs
    assert [alert.status for alert in run.alerts] == ["quiet"] * 7


@needs_prometheus
def test_an_alert_that_waits_15_minutes_fires_on_the_recorded_long_flood_but_too_late(
    lab, tmp_path
):
    assert lab("example", "--long-flood").code == 0
    not_ready = 'kube_node_status_condition{condition="Ready", status="true"} == 0'
    file = rule_file(tmp_path, {"alert": "NotReady", "expr": not_ready, "for": "15m"})
    (run,) = api.check_alerts("runs/example-long-flood", rules=[file]).runs
    assert run.alerts[0].lead_s == pytest.approx(-900, abs=15)
    assert run.warned_in_time is False
