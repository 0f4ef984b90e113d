"""Tests `lab shipper`: its plan, the mistakes that it refuses before the cluster starts, and its exit code."""

import json
import shlex

import pytest

from lab import api
from lab.adapters import registry
from lab.backends.kind import local_lab
from lab.deployments import images as deployment_images
from lab.live import command_log
from lab.shippers.planning import plan as shipper_plan
from lab.shippers.run import on_kind as shipper_test
from lab.shippers.scenarios.table import SCENARIOS
from lab.testing import CascadeLabFixture
from tests.support.shipper_inputs import HELM, fluent_bit, manifests, needs_helm, write
from tests.support.shipper_tests import outcome, store

CONFIG = """
[INPUT]
    Name tail
    Path /var/log/containers/*.log
[OUTPUT]
    Name kafka
    Match *
    Brokers kafka.example:9092
    Topics logs
"""
FILTER = "[FILTER]\n    Name grep\n    Match *\n    Exclude log debug\n"


@pytest.fixture(autouse=True)
def _no_cluster(monkeypatch, tmp_path):
    monkeypatch.setattr(
        local_lab, "ensure_up_for_shippers", lambda *_: pytest.fail("the lab was started")
    )
    monkeypatch.setattr(deployment_images, "ping", lambda *_: "nobody")
    monkeypatch.setattr(registry, "look_up", lambda *_, **__: registry.Answer("found"))
    for name in ("one.conf", "two.conf"):
        (tmp_path / name).write_text(CONFIG)


def rounds(answer):
    return [
        line[13:].partition(" (")[0]
        for line in answer.text.splitlines()
        if line.startswith("Round")
    ]


def test_scenarios_are_listed(lab):
    assert [line.split()[0] for line in lab("shipper", "scenarios").text.splitlines()[1:-2]] == [
        one.name for one in SCENARIOS
    ]


def test_dry_run_shows_the_shipper_and_the_chosen_rounds(lab):
    answer = lab(
        "shipper",
        "test",
        "one.conf",
        "--quick",
        "--scenario",
        "topic-recreated",
        "--dry-run",
        "--verbose",
    )
    assert (answer.code, "kafka.example:9092" in answer.text) == (0, True)
    assert rounds(answer) == [
        "control, rolling-update",
        "update-in-outage, kill-in-outage",
        "topic-recreated",
    ]


@pytest.mark.parametrize(
    "command",
    [
        "shipper test one.conf",
        "shipper fix one.conf",
        "run cascade --set workload.deployment=one.conf",
    ],
)
def test_dry_run_asks_neither_docker_nor_a_registry(lab, monkeypatch, command):
    monkeypatch.setattr(deployment_images, "ping", lambda *_: pytest.fail("Docker was asked"))
    monkeypatch.setattr(registry, "look_up", lambda *_, **__: pytest.fail("a registry was asked"))
    answer = lab(*command.split(), "--dry-run", "--verbose")
    assert answer.code == 0, answer.text


def test_without_a_registry_the_run_is_refused(lab, monkeypatch):
    monkeypatch.setattr(
        registry, "look_up", lambda *_, **__: registry.Answer("no answer", "no connection")
    )
    answer = lab("shipper", "test", "one.conf", "--image", "team/fluent-bit:1")
    assert (answer.code, "its registry does not answer" in answer.text) == (2, True), answer.text


def test_config_with_a_filter_always_gets_the_control(lab, tmp_path):
    (tmp_path / "two.conf").write_text(CONFIG + FILTER)
    assert rounds(
        lab("shipper", "test", "one.conf", "--scenario", "outage", "--dry-run", "-v")
    ) == ["outage"]
    assert rounds(
        lab("shipper", "test", "two.conf", "--scenario", "outage", "--dry-run", "-v")
    ) == ["control", "outage"]


@pytest.mark.parametrize(
    ("words", "message"),
    [
        (["one.conf", "--scenario", "outgae"], "try: outage"),
        (["one.conf", "--accept", "everything"], "find the scenario 'everything'"),
        (["one.conf", "--wait", "nan"], "from 10 to 2400 s"),
        (["one.conf", "two.conf"], "both can write to the topic logs"),
        (["one.conf", "--out", "."], "it is not empty"),
        (["missing.conf"], "missing.conf"),
        (["one.conf", "--max-duplicates", "-1"], "0 or more"),
        (["one.conf", "--writer-namespace", "Shop; ls"], "not a valid name"),
        (["one.conf", "--writer-label", "team"], "KEY=VALUE"),
        (["one.conf", "--writer-namespace-label", "team=a b"], "value is not valid"),
        (
            ["one.conf", "--writer-namespace", "default", "--writer-namespace-label", "a=b"],
            "would outlast the test",
        ),
        (["one.conf", "--writer-label", "team=a b"], "value is not valid"),
        (["one.conf", "--writer-annotation", "a b=c"], "not a valid key"),
        (
            ["one.conf", "--writer-label", "app.kubernetes.io/name=shop"],
            "removes its pods by this label",
        ),
    ],
)
def test_mistake_is_refused_before_the_lab_starts(lab, words, message):
    answer = lab("shipper", "test", *words)
    assert (answer.code, message in answer.text) == (2, True), answer.text


@pytest.mark.parametrize(
    ("options", "name"), [([], "writers"), (["--writer-namespace", "shipper-one"], "shipper-one")]
)
def test_namespace_label_is_set_on_a_namespace_that_the_test_removes(
    lab, monkeypatch, options, name
):
    tests = []
    monkeypatch.setattr(shipper_test, "run", lambda test, *_, **__: (tests.append(test), 0))
    lab("shipper", "test", "one.conf", "--writer-namespace-label", "logs=on", *options)
    labelled = [
        item
        for item in tests[0].deployments[0].objects
        if item["metadata"]["labels"].get("logs") == "on"
    ]
    assert (
        [(item["kind"], item["metadata"]["name"]) for item in labelled],
        tests[0].request.writers.namespace,
    ) == (
        [("Namespace", name)],
        name,
    )


def test_exit_code_is_that_of_the_scorecard_and_a_password_is_neither_stored_nor_logged(
    lab, monkeypatch, tmp_path
):
    login = "    rdkafka.security.protocol SASL_PLAINTEXT\n    rdkafka.sasl.mechanism PLAIN\n    rdkafka.sasl.username me\n"
    (tmp_path / "one.conf").write_text(CONFIG + login + "    rdkafka.sasl.password ${PASSWORD}\n")
    monkeypatch.setattr(command_log, "log_folder", lambda: tmp_path / "logs")
    plans = []
    monkeypatch.setattr(
        shipper_test, "run", lambda test, *_, **__: (plans.append(test.stored_plan()), 1)
    )
    answer = lab(
        "shipper", "test", "one.conf", "--set", "PASSWORD=planted-9731", "--accept", "backlog"
    )
    logs = "".join(file.read_text() for file in command_log.log_folder().glob("shipper-*"))
    assert (answer.code, plans[0].accepted, "PASSWORD=***" in logs) == (1, ("backlog",), True)
    assert "planted-9731" not in answer.text + plans[0].model_dump_json() + logs


def test_config_that_flushes_too_rarely_is_refused(lab, tmp_path):
    (tmp_path / "one.conf").write_text("[SERVICE]\n    Flush 3600\n" + CONFIG)
    answer = lab("shipper", "test", "one.conf")
    assert (answer.code, "up to 3600 s" in answer.text) == (2, True)


@pytest.fixture
def planned(monkeypatch, tmp_path):
    """Replace the run on the cluster by a stored test that loses lines unless that is accepted, and collect what was planned."""
    tests = []

    def run(test, *_, **__):
        tests.append(test)
        return store(
            tmp_path / f"run-{len(tests)}",
            {"outage": [outcome(lost=200)]},
            accepted=test.accepted_names,
        ), 0

    monkeypatch.setattr(shipper_test, "run", run)
    monkeypatch.setattr(CascadeLabFixture, "_prepare_cluster", lambda _: None)
    monkeypatch.delenv("PYTEST_XDIST_WORKER", raising=False)
    return tests


def test_api_fixture_and_the_stored_command_make_the_same_plan(lab, planned):
    source = api.ShipperInput(path="one.conf", namespace="logging", program="fluent-bit")
    writers = api.WriterPods("shop", {"team": "a"}, {"example.com/note": "two words"})
    options = {
        "scenarios": "backlog",
        "quick": True,
        "accept": ["outage"],
        "wait_s": 45,
        "max_duplicates": 0,
        "writers": writers,
    }
    judged = [
        api.run_shipper_test(source, **options),
        CascadeLabFixture(keep=True, say=print).shipper_test(source, **options),
    ]
    assert lab(*shlex.split(planned[0].stored_plan().command)[1:]).code == 0
    assert [one.scorecard.outcome for one in judged] == ["accepted"] * 2
    assert planned[0] == planned[1] == planned[2]
    assert [
        item["metadata"]["name"]
        for item in planned[2].deployments[0].objects
        if item["kind"] == "Namespace"
    ] == ["shop", "logging"]


def test_json_has_the_verdict_alone_on_standard_output(lab, planned, tmp_path):
    result = json.loads(lab("shipper", "test", "fluent-bit", "--quick", "--json").out)
    assert (result["run"], result["verdict"]["outcome"]) == (str(tmp_path / "run-1"), "failed")


def test_fixture_fails_the_test_with_the_scorecard(lab, planned):
    with pytest.raises(pytest.fail.Exception, match="FAIL outage  200 lost"):
        CascadeLabFixture(keep=True, say=print).shipper_test("one.conf")


@needs_helm
@pytest.mark.parametrize(
    ("files", "names"),
    [
        (["today.yaml", "Next.yaml"], ["today", "next"]),
        (["a/values.yaml", "b/values.yaml"], ["a-values", "b-values"]),
    ],
)
def test_two_sets_of_values_for_one_chart_run_side_by_side(
    lab, planned, monkeypatch, tmp_path, files, names
):
    monkeypatch.setattr(shipper_plan, "ensure_helm", lambda _: HELM)
    objects = manifests(
        fluent_bit().replace("events", "{{ .Values.topic }}-{{ .Values.team }}"), namespace=""
    )
    chart = {
        "chart/Chart.yaml": "apiVersion: v2\nname: agent\nversion: 1.0.0\n",
        "chart/templates/agent.yaml": objects,
    }
    write(
        tmp_path,
        chart
        | {
            "base.yaml": "{team: shop, topic: base}",
            files[0]: "topic: one",
            files[1]: "topic: two",
        },
    )
    command = [
        "shipper",
        "test",
        "chart",
        "--values",
        "base.yaml",
        "--variant",
        files[0],
        "--variant",
        files[1],
    ]
    answer = lab(*command)
    assert answer.code == 0, answer.text
    plan = planned[0].stored_plan()
    assert [(one.name, one.topics) for one in plan.shippers] == [
        (names[0], (r"one\-shop",)),
        (names[1], (r"two\-shop",)),
    ]
    assert shlex.split(plan.command)[1:] == command
    write(tmp_path, {files[1]: "topic: one"})
    assert "both can write to the topic one-shop" in lab(*command).text
