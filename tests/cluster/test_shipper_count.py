"""Tests the count of `lab shipper test` with a real shipper that drops every tenth line of one pod, whatever the machine's speed."""

import pytest

from lab.shippers.scorecard.history import read_shipper_test
from tests.cluster.command import CLEAN, lab, status

pytestmark = pytest.mark.cluster

CONFIG = """\
@version: 3.38
log {
  source { wildcard-file(base-dir("/var/log/containers") filename-pattern("app-*.log") monitor-method("poll") flags(no-parse)); };
  filter { not message("line:app-lossy:[0-9]*0:"); };
  destination { kafka-c(bootstrap-servers("kafka.example:9092") topic("pods") message("$MESSAGE")); };
  flags(flow-control);
};
"""
SCENARIO = """\
title: The config drops lines of this scenario's pod
steps:
  - {step: write, seconds: 10, lines_per_s: 200}
"""


def test_the_control_delivers_all_lines_and_a_certain_loss_is_counted_exactly(up, tmp_path):
    up()
    (config := tmp_path / "syslog-ng.conf").write_text(CONFIG)
    (scenario := tmp_path / "lossy.yaml").write_text(SCENARIO)
    scenarios = ("--scenario", "control", "--scenario", str(scenario))
    answer = lab(
        "shipper", "test", str(config), *scenarios, "--out", str(tmp_path / "run"), timeout_s=1800
    )
    assert answer.code == 1, answer.text
    results = read_shipper_test(tmp_path / "run").results
    control, lossy = (
        outcome.count
        for name in ("control", "lossy")
        for outcome in results[name].shippers.values()
    )
    assert control.whole == control.written > 100
    assert lossy.lost == lossy.written - lossy.whole == lossy.written // 10 > 10
    assert status() == CLEAN
