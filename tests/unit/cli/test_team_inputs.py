"""Runs `lab shipper test --dry-run` without a registry on the made-up inputs in tests/data/shipper-inputs."""

import io
import json
import re
import shlex
import sys
from pathlib import Path

import pytest

from lab.adapters import registry
from lab.core.screen import COLUMNS, LINES
from lab.deployments import images as deployment_images
from lab.deployments.inputs.sources.manifests import read_standard_input
from lab.images import tools
from lab.live.console import LabConsole
from tests.support.shipper_inputs import HELM, manifests, needs_helm, needs_kubectl

INPUTS = Path(__file__).parents[2] / "data" / "shipper-inputs"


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
    answer = dry_run("teams/wrappers", *chart, wrapper)
    assert answer.code == 0, answer.text
    assert [
        text
        for text in ("queue.example.com", "team-logs", "is unchecked")
        if text not in answer.text
    ] == []


def test_config_in_another_folder_gets_a_plan(dry_run):
    answer = dry_run("teams/kafka", "other-config-folder.yaml")
    assert (answer.code, "queue.example.com" in answer.text) == (0, True), answer.text


def test_plan_names_the_init_container_and_an_option_that_skips_it(dry_run):
    assert (
        "--skip-init-container wait-for-store"
        in dry_run("teams/kafka", "waits-for-store.yaml").text
    )
    answer = dry_run(
        "teams/kafka", "waits-for-store.yaml", "--skip-init-container", "wait-for-store"
    )
    assert (answer.code, "busybox" in answer.text) == (0, False), answer.text


@pytest.mark.parametrize(
    ("name", "program", "host"),
    [
        ("alloy-loki", "Alloy", "loki.example.com:3100 (Loki's push API, no TLS"),
        ("collector-otlp", "OpenTelemetry Collector", "loki.example.com:80 (OTLP over HTTP"),
        ("fluent-bit-http", "Fluent Bit", "store.example.com:9428 (JSON"),
        (
            "fluent-bit-opensearch",
            "Fluent Bit",
            "search.example.com:9200 (bulk API of Elasticsearch and OpenSearch, TLS, password)",
        ),
        ("vector-loki", "Vector", "loki.example.com:3100 (Loki's push API"),
    ],
)
def test_plan_names_the_program_and_the_destination(dry_run, name, program, host):
    answer = dry_run("teams/destinations", f"{name}.yaml")
    assert (answer.code, [text for text in (program, host) if text not in answer.text]) == (
        0,
        [],
    ), answer.text


def test_destination_without_a_server_is_refused_with_its_program_and_host(dry_run):
    answer = dry_run("teams/destinations", "filebeat-logstash.yaml")
    assert (
        answer.code,
        [
            text
            for text in ("Filebeat", "logstash to intake.example.com")
            if text not in answer.text
        ],
    ) == (2, [])


def test_options_run_a_known_program_without_reading_its_config(dry_run):
    answer = dry_run(
        "teams/destinations",
        "fluent-bit-http.yaml",
        "--program",
        "other",
        "--destination",
        "json=http://store.example.com:9428",
    )
    assert (
        answer.code,
        [
            text
            for text in ("store.example.com:9428 (JSON", "has not read")
            if text not in answer.text
        ],
    ) == (
        0,
        [],
    )


STORE = "Outputs      store.example.com"
CENSUS = [
    ("generator", 0, [STORE], ["default.example.com"]),
    ("generator/chart.yaml", 0, [STORE], ["default.example.com"]),
    (
        "apps --release typo",
        0,
        ["only names the outer release, which generates backups and fluent-bit"],
        [],
    ),
    (
        "apps --release fluent-bit",
        0,
        ["values of the Application fluent-bit", "default.example.com"],
        ["backups"],
    ),
    ("generator/charts/agent --set ownConfig=false -f own-configmap.yaml", 0, [STORE], []),
    ("workdir.yaml", 0, [STORE], ["Warnings"]),
    ("vector-variable.yaml", 0, [STORE], ["Warnings"]),
    ("alloy-operator.yaml", 2, ["needs the Alloy Operator"], ["tracer"]),
    (
        "alloy-operator.yaml --destination loki=http://store.example.com",
        2,
        ["needs the Alloy Operator"],
        ["tracer"],
    ),
    ("own-application", 0, ["DaemonSet agent in the namespace logs"], ["Warnings"]),
    (
        "account-without-role.yaml",
        0,
        ["permission to list and watch pods", "The lab grants it"],
        [],
    ),
    (
        "alloy-secret-url.yaml",
        0,
        [
            "Outputs      push-url.stand-in.test:443",
            "value https://push-url.stand-in.test:443/loki/",
        ],
        [],
    ),
    (
        "alloy-secret-url.yaml --destination loki=https://store.example.com",
        0,
        [
            f"{STORE}:443",
            "PUSH_URL from the Secret store gets the value https://store.example.com/loki/api/v1/push",
        ],
        ["stand-in.test"],
    ),
    ("parser-variable.conf", 2, ["parser-variable.conf, line 6", "--set LINE_FORMAT="], []),
    (
        "alloy-placeholder.yaml",
        2,
        ["config.alloy in the ConfigMap agent, line 12", "placeholder"],
        [],
    ),
    (
        "alloy-api.yaml",
        0,
        ["may also get pods/log", "Each Alloy reads the pods of all nodes", "hide the loss"],
        ["does not mount"],
    ),
    (
        "alloy-deployment.yaml",
        2,
        ["through the API server", "one shipper on each node"],
        ["as a DaemonSet", "cannot read"],
    ),
    (
        "namespace-label.yaml",
        0,
        [
            "No line arrives",
            "lab shipper test namespace-label.yaml --writer-namespace-label logs=on",
        ],
        ["Tested "],
    ),
    (
        "namespace-label.yaml --writer-namespace-label logs=on",
        0,
        ["Tested ", "namespace label logs=on"],
        ["No line arrives"],
    ),
    ("bulk-defaults.conf", 0, ["Suppress_Type_Name is off", "Replace_Dots is off"], []),
]


@needs_helm
@needs_kubectl
@pytest.mark.parametrize(
    ("command", "code", "said", "not_said"), CENSUS, ids=[row[0] for row in CENSUS]
)
def test_input_of_the_census_gives_the_result_in_its_readme(dry_run, command, code, said, not_said):
    answer = dry_run("census", *command.split(), "--verbose")
    wrong = [text for text in said if text not in answer.text] + [
        text for text in not_said if text in answer.text
    ]
    assert (answer.code, wrong) == (code, []), answer.text


@pytest.mark.parametrize(
    ("command", "code", "said", "not_said"),
    [
        (
            "writers-dropped.yaml",
            0,
            [
                "drops the writers by the label team",
                "test writers-dropped.yaml --writer-label team=test",
            ],
            [],
        ),
        (
            "writers-dropped.yaml --writer-label team=test",
            0,
            ["It keeps the writers"],
            ["drops the writers"],
        ),
        (
            "missing-configmap.yaml",
            2,
            ["lacks the ConfigMap site-filters", "-f FILE"],
            ["does not exist"],
        ),
        (
            "missing-configmap.yaml -f separate-routes.conf",
            2,
            ["kubectl create configmap"],
            ["valid YAML"],
        ),
        ("docker-input.yml", 2, ["Docker's JSON files", "`container` or `filestream`"], ["socket"]),
        ("separate-routes.conf", 0, [STORE], ["hides", "different host names"]),
    ],
)
def test_plan_or_refusal_names_the_true_cause(dry_run, command, code, said, not_said):
    answer = dry_run("patches", *command.split(), "--verbose")
    wrong = [text for text in said if text not in answer.text] + [
        text for text in not_said if text in answer.text
    ]
    assert (answer.code, wrong) == (code, []), answer.text


FOLDERS = (
    "census",
    "configs",
    "configs/slips",
    "teams/destinations",
    "teams/kafka",
    "teams/wrappers",
)
NO_INPUTS = ("README.md", "slips", "charts")
COMMANDS = [
    *(
        (folder, path.name)
        for folder in FOLDERS
        for path in sorted((INPUTS / folder).iterdir())
        if path.name not in NO_INPUTS
    ),
    ("census", "generator/charts/agent --set ownConfig=false"),
    ("census", "own-application/application.yaml"),
    ("census", "fix-two-environments/values-production.yaml"),
    ("census", "generator --release typo"),
    ("teams/wrappers", "helmfile.yaml --release typo"),
    ("teams/wrappers", "application.yaml -f helmrelease.yaml"),
]
NEED_AN_EDIT = (
    "alloy-deployment",
    "alloy-placeholder",
    "bad-indent",
    "missing-include",
    "not-a-config",
    "filebeat-logstash",
)
"""No option or command leads from these to a plan."""
REFUSED = (
    *NEED_AN_EDIT,
    "alloy-operator",
    "own-configmap",
    "parser-variable",
    "misspelt-variable",
    "fluent-bit-values",
)
FILLED_IN = {
    "LINE_FORMAT=VALUE": "LINE_FORMAT=cri",
    "KAFKA_BROKERS=VALUE": "KAFKA_BROKERS=queue.example.com:9092",
    "-f FILE": "-f own-configmap.yaml",
    "REPO/CHART -f fix-two-environments": "fix-two-environments -f fix-two-environments",
    "REPO/CHART -f fluent-bit-values": "../teams/wrappers/charts/agent -f fluent-bit-values",
}
"""A user knows the values for these words in capitals."""


def suggested_arguments(command, error, monkeypatch):
    """Return the arguments with which a user follows an error's advice, or None if it has no command and no option."""
    advice = " ".join(error.partition("try: ")[2].replace("\\\n", " ").split())
    for placeholder, value in FILLED_IN.items():
        advice = advice.replace(placeholder, value)
    if re.search(r"kubectl .* get daemonset,configmap\S* -o yaml \|", advice):
        from_cluster = {"apiVersion": "v1", "kind": "List", "items": manifests()}
        monkeypatch.setattr(
            sys, "stdin", io.TextIOWrapper(io.BytesIO(json.dumps(from_cluster).encode()))
        )
        read_standard_input.cache_clear()
    if whole := re.search(r"lab shipper test (.*)", advice):
        return shlex.split(whole[1])
    options = re.search(r"(?<!\S)--?[a-z].*", advice)
    return options and shlex.split(f"{command} {options[0]}")


@needs_helm
@needs_kubectl
@pytest.mark.parametrize(("folder", "command"), COMMANDS)
def test_input_or_the_advice_of_its_refusal_gives_a_plan_on_one_screen(
    dry_run, monkeypatch, request, folder, command
):
    request.addfinalizer(read_standard_input.cache_clear)
    monkeypatch.setattr(LabConsole, "columns", COLUMNS)
    answer, name = dry_run(folder, *command.split()), Path(command).stem
    if "/" not in command and " " not in command:
        assert answer.code == (2 if name in REFUSED else 0), answer.text
    arguments = (
        suggested_arguments(command, answer.text, monkeypatch) if answer.code else command.split()
    )
    assert (arguments is None) == (name in NEED_AN_EDIT), answer.text
    if arguments:
        plan = dry_run(folder, *arguments) if answer.code else answer
        lines = plan.text.splitlines()
        assert (
            plan.code,
            len(lines) <= LINES,
            max(map(len, lines)) <= COLUMNS,
            "\nNext:" in plan.text,
        ) == (0, True, True, True), plan.text


def test_plan_of_many_shippers_fits_one_screen_and_names_each(dry_run, monkeypatch):
    monkeypatch.setattr(LabConsole, "columns", COLUMNS)
    names = [
        "fluent-bit",
        "filebeat",
        "filebeat-lossless",
        "otel-collector",
        "syslog-ng",
        "syslog-ng-lossless",
    ]
    answer, verbose = (
        dry_run("census", *names, "--thorough", *option).text for option in ([], ["--verbose"])
    )
    assert (len(answer.splitlines()) <= LINES, re.findall(r"Shipper +([\w-]+):", answer)) == (
        True,
        names,
    ), answer
    assert ("Substituted" in answer, "Substituted" in verbose, "Round 1" in verbose) == (
        False,
        True,
        True,
    )


@pytest.mark.parametrize(
    ("name", "sentence"),
    [
        ("vector-loki", "Vector has never run in the lab with this destination (Loki's push API)"),
        ("alloy-loki", None),
        ("fluent-bit-opensearch", None),
    ],
)
def test_plan_says_when_the_pair_has_never_run(dry_run, name, sentence):
    text = dry_run("teams/destinations", f"{name}.yaml").text
    assert sentence in text if sentence else "Untried" not in text
