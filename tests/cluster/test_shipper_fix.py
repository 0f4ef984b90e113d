"""Tests `lab shipper fix` with a real Collector that masks a word, and skips lines at an update."""

import json

import pytest

from tests.cluster.command import lab

pytestmark = [pytest.mark.cluster, pytest.mark.long]

CONFIG = """\
receivers:
  file_log/pods:
    include: [/var/log/pods/*/*/*.log]
    include_file_path: true
    operators: [{type: container}]
processors:
  # This step must stay.
  transform/mask:
    log_statements: ['replace_pattern(log.body, "upstreams", "xxxxxxxxx")']
exporters:
  kafka/central:
    brokers: [kafka.example.com:9092]
    logs: {topic: pods}
service:
  pipelines:
    logs: {receivers: [file_log/pods], processors: [transform/mask], exporters: [kafka/central]}
"""


def test_the_patch_prevents_the_loss_and_keeps_every_line_of_the_config(tmp_path):
    (config := tmp_path / "collector.yaml").write_text(CONFIG)
    answer = lab(
        "shipper",
        "fix",
        str(config),
        "--scenario",
        "rolling-update",
        "--write",
        "--out",
        str(tmp_path / "fix"),
        timeout_s=1800,
    )
    assert answer.code == 0, answer.text
    result = json.loads((tmp_path / "fix" / "fix.json").read_text())
    pairs = {fix["name"]: fix["pairs"] for fix in result["fixes"] if fix["state"] == "offered"}
    assert (result["outcome"], list(pairs)) == ("fixed", ["keep-offsets"])
    assert (
        pairs["keep-offsets"][0]["missing_with"] == 0 < pairs["keep-offsets"][0]["missing_without"]
    )
    assert [
        line for line in config.read_text().splitlines() if line in CONFIG.splitlines()
    ] == CONFIG.splitlines()
