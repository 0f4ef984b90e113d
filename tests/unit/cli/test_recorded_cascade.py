"""Takes a cascade that was recorded on containers from its history to its verdict, report and exports."""

import csv
import json
import re
import shutil
import xml.etree.ElementTree as ET
from pathlib import Path

from prometheus_client.openmetrics.parser import text_string_to_metric_families

from lab.cli.example_command import RECORDED_RUN_FOLDER


def read(name):
    return Path("run", name).read_text(encoding="utf-8")


def test_the_verdict_the_report_and_the_exports_show_the_same_collapse(lab):
    shutil.copytree(RECORDED_RUN_FOLDER, "run")
    assert lab("report", "run").code == 0
    verdict = json.loads(read("verdict.json"))
    links = verdict["links"]
    assert (verdict["verdict"], [link["status"] for link in links]) == ("deviated", ["fired"] * 11)
    page = read("report.html")
    assert [link["title"] for link in links if link["title"] not in page] == []

    for name in ("csv", "junit", "openmetrics", "chaostoolkit"):
        assert lab("export", "run", "--format", name).code == 0
    rows = csv.DictReader(read("csv/links.csv").splitlines())
    assert [float(row["fired_at_s"]) for row in rows] == [link["fired_at_s"] for link in links]
    cases = [
        case
        for case in ET.parse("run/junit/junit.xml").iter("testcase")
        if case.get("name").startswith("link ")
    ]
    assert [case.findtext("system-out") for case in cases] == [
        f"fired: {link['reason']}" for link in links
    ]
    metrics = {
        family.name: family.samples
        for family in text_string_to_metric_families(read("openmetrics/summary.txt"))
    }
    assert [sample.value for sample in metrics["cascade_lab_link_fired"]] == [1] * 11
    journal = json.loads(read("chaostoolkit/journal.json"))
    assert (journal["status"], journal["deviated"]) == (
        "completed",
        False,
    )  # For Chaos Toolkit, an expected collapse is no deviation.


def test_the_report_gives_the_margin_for_a_comparison_with_lab_margin(lab):
    shutil.copytree(RECORDED_RUN_FOLDER, "run")
    assert lab("report", "run").code == 0

    (margin,) = re.findall(r"margin was ([\d.]+):", read("report.html"))
    # A cap of about 0.065 cores, times 2 / 122 of the weight, divided by a use of about 0.012.
    assert 0.07 <= float(margin) <= 0.12
