"""A config with which the program cannot start does not pass the dry run unnoticed."""

import pytest

from lab.shippers.planning.tried_pairs import untried_pair_warnings
from tests.support.shipper_inputs import load, manifests, refusal

INPUT = "[INPUT]\n    Name tail\n    Path /var/log/containers/*.log\n"
SERVICE = "[SERVICE]\n    Parsers_File own.conf\n"
PARSER = "[PARSER]\n  Name json\n  Format json\n"
COLLECTOR = """\
receivers:
  filelog: {include: [/var/log/pods/*/*/*.log]}
exporters:
  loki/main: {endpoint: "http://loki.example:3100/loki/api/v1/push"}
service:
  pipelines:
    logs: {receivers: [filelog], exporters: [loki/main]}
"""
CONTRIB = "otel/opentelemetry-collector-contrib"


def output(indent):
    return f"[OUTPUT]\n{indent}Name kafka\n{indent}Brokers kafka.example:9092\n"


# Fluent Bit 5.1.1 exits at each indentation of this test, and starts with each of the next.
@pytest.mark.parametrize(
    ("config", "line", "cause"),
    [
        (INPUT + output("  "), 5, "2 spaces, and line 2 with 4 spaces"),
        (INPUT + output(" " * 6), 5, "6 spaces, and line 2 with 4 spaces"),
        (INPUT + output(" " * 12), 5, "12 spaces"),
        (INPUT + output("\t"), 5, "1 tab, and line 2 with 4 spaces"),
        (INPUT + output("    \t"), 5, "1 tab and 4 spaces"),
        (INPUT + "  # A comment.\n" + output("    "), 4, "2 spaces"),
        (INPUT + "  \n" + output("    "), 4, "2 spaces"),
        ("   \n" + INPUT + output("    "), 3, "4 spaces, and line 1 with 3 spaces"),
        (INPUT + "    " + output("    "), 4, "[SECTION] is indented"),
        (INPUT + "    Tag\tpods\n" + output("    "), 4, "only tabs separate"),
    ],
)
def test_indentation_that_stops_fluent_bit_is_refused_with_its_line(tmp_path, config, line, cause):
    error = refusal(tmp_path, {"main.conf": config})
    assert f"main.conf, line {line}" in error
    assert cause in error


@pytest.mark.parametrize(
    "files",
    [
        {"main.conf": INPUT.replace("    ", "\t") + output("\t")},
        {"main.conf": INPUT + output(" " * 8)},
        {"main.conf": INPUT.replace("    ", "  ") + output("    ")},
        {"main.conf": SERVICE + INPUT + output("    "), "own.conf": PARSER},
        {"main.conf": INPUT + "\n# A comment.\n    # Another.\n    \n" + output("    ")},
        {"main.conf": (INPUT + "\n" + output("    ")).replace("\n", "\r\n")},
        {"main.conf": INPUT + "@INCLUDE out.conf\n", "out.conf": output("  ")},
        {"main.conf": "@INCLUDE out.conf\n" + INPUT, "out.conf": output("\t")},
    ],
)
def test_indentation_that_fluent_bit_accepts_gets_no_warning(tmp_path, files):
    assert load(tmp_path, files).warnings == ()


def test_indentation_is_checked_in_an_included_file(tmp_path):
    files = {"main.conf": INPUT + "@INCLUDE out.conf\n", "out.conf": output("  ") + "   Match *\n"}
    assert "out.conf, line 4" in refusal(tmp_path, files)


def test_indentation_is_checked_in_a_parsers_file(tmp_path):
    files = {"main.conf": SERVICE + INPUT + output("    "), "own.conf": PARSER + "   Time_Key t\n"}
    assert "own.conf, line 4" in refusal(tmp_path, files)


def test_indentation_is_checked_in_a_config_map(tmp_path):
    objects = manifests(container={"args": ["-c", "/config/main.conf"]})
    objects[0]["data"] = {"main.conf": INPUT + output("  ")}
    assert "main.conf in the ConfigMap agent, line 5" in refusal(tmp_path, {"all.yaml": objects})


@pytest.mark.parametrize("image", ["", f"{CONTRIB}:0.131.0", f"{CONTRIB}:latest", CONTRIB])
def test_removed_component_is_the_first_warning_and_the_lab_takes_no_blame(tmp_path, image):
    deployment = load(tmp_path, {"main.yaml": COLLECTOR}, image=image)
    for part in ("exporter loki/main", "line 4", "in 0.131.0", "--image", "--version"):
        assert part in deployment.warnings[0]
    assert untried_pair_warnings(deployment) == []


@pytest.mark.parametrize("image", [f"{CONTRIB}:0.130.1", "registry.example/own-collector:2.0"])
def test_older_or_own_image_gets_no_warning(tmp_path, image):
    deployment = load(tmp_path, {"main.yaml": COLLECTOR}, image=image)
    assert deployment.warnings == ()
    assert untried_pair_warnings(deployment)


def test_unused_component_is_judged_by_the_image_of_the_manifests(tmp_path):
    config = COLLECTOR + "extensions:\n  memory_ballast: {}\n"
    container = {"image": f"{CONTRIB}:0.110.0", "args": ["--config=/config/main.yaml"]}
    warnings = load(tmp_path, {"all.yaml": manifests(config, container=container)}).warnings
    [removed] = [warning for warning in warnings if "was removed" in warning]
    assert "extension memory_ballast" in removed
