"""Runs `lab shipper test --dry-run` without a registry on made-up inputs that are modelled on teams' deployments."""

from pathlib import Path

import pytest

from lab.adapters import registry
from lab.images import deployment_images, tools
from tests.shipper_inputs import HELM, needs_helm, needs_kubectl

INPUTS = Path(__file__).with_name("team_inputs")


@pytest.fixture
def dry_run(lab, monkeypatch):
    monkeypatch.setattr(deployment_images, "ping", lambda *_: "nobody")
    monkeypatch.setattr(registry, "look_up", lambda *_, **__: registry.Answer("no answer"))
    monkeypatch.setattr(tools, "_download_once", lambda _, name, *__: {"helm": HELM}[name])

    def dry_run(folder, *words):
        monkeypatch.chdir(INPUTS / folder)
        return lab("shipper", "test", *words, "--dry-run")

    return dry_run


@needs_helm
@needs_kubectl
@pytest.mark.parametrize("chart", [(), ("charts/agent", "-f")], ids=["alone", "as values"])
@pytest.mark.parametrize("wrapper", ["helmrelease.yaml", "application.yaml", "helmfile.yaml", "."])
def test_wrapper_gets_a_plan_with_its_values(dry_run, chart, wrapper):
    answer = dry_run("wrappers", *chart, wrapper)
    assert answer.code == 0, answer.text
    assert [text for text in ("queue.example.com", "team-logs", "is unchecked") if text not in answer.text] == []


def test_config_in_another_folder_gets_a_plan(dry_run):
    answer = dry_run("kafka", "other-config-folder.yaml")
    assert (answer.code, "queue.example.com" in answer.text) == (0, True), answer.text


def test_plan_names_the_init_container_and_an_option_that_skips_it(dry_run):
    assert "--skip-init-container wait-for-store" in dry_run("kafka", "waits-for-store.yaml").text
    answer = dry_run("kafka", "waits-for-store.yaml", "--skip-init-container", "wait-for-store")
    assert (answer.code, "busybox" in answer.text) == (0, False), answer.text


@pytest.mark.parametrize(
    ("name", "program", "host"),
    [
        ("alloy-loki", "Alloy", "loki.example.com"),
        ("collector-otlp", "OpenTelemetry Collector", "otlphttp to loki.example.com"),
        ("filebeat-logstash", "Filebeat", "logstash to intake.example.com"),
        ("fluent-bit-http", "Fluent Bit", "http to store.example.com"),
        ("fluent-bit-opensearch", "Fluent Bit", "opensearch to search.example.com"),
        ("vector-loki", "Vector", "loki to loki.example.com"),
    ],
)
def test_other_destination_is_refused_with_its_program_and_host(dry_run, name, program, host):
    answer = dry_run("destinations", f"{name}.yaml")
    assert (answer.code, [text for text in (program, host, "not supported") if text not in answer.text]) == (2, []), answer.text
