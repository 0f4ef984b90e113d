"""Runs `lab shipper test --dry-run` without a registry on made-up inputs that are modelled on teams' deployments."""

from pathlib import Path

import pytest

from lab.adapters import registry
from lab.images import deployment_images, tools
from tests.support.shipper_inputs import HELM, needs_helm, needs_kubectl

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
        ("alloy-loki", "Alloy", "loki.example.com:3100 (Loki's push API, no TLS"),
        ("collector-otlp", "OpenTelemetry Collector", "loki.example.com:80 (OTLP over HTTP"),
        ("fluent-bit-http", "Fluent Bit", "store.example.com:9428 (JSON"),
        ("fluent-bit-opensearch", "Fluent Bit", "search.example.com:9200 (bulk API of Elasticsearch and OpenSearch, TLS, password)"),
        ("vector-loki", "Vector", "loki.example.com:3100 (Loki's push API"),
    ],
)
def test_plan_names_the_program_and_the_destination(dry_run, name, program, host):
    answer = dry_run("destinations", f"{name}.yaml")
    assert (answer.code, [text for text in (program, host) if text not in answer.text]) == (0, []), answer.text


def test_destination_without_a_server_is_refused_with_its_program_and_host(dry_run):
    answer = dry_run("destinations", "filebeat-logstash.yaml")
    assert (answer.code, [text for text in ("Filebeat", "logstash to intake.example.com") if text not in answer.text]) == (2, [])


def test_options_run_a_known_program_without_reading_its_config(dry_run):
    answer = dry_run("destinations", "fluent-bit-http.yaml", "--program", "other", "--destination", "json=http://store.example.com:9428")
    assert (answer.code, [text for text in ("store.example.com:9428 (JSON", "(not read)") if text not in answer.text]) == (0, [])
