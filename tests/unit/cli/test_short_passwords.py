"""Gives a password of four characters in each way that the manual shows, and searches all that the lab leaves.

The tests of `lab shipper` get their counts from the made-up lab of test_shipper_fix_command.py.
"""

import base64
import gzip
import json
import re
from pathlib import Path
from types import SimpleNamespace

import pytest

from lab.backends.existing.pull_secret import read_pull_secret
from lab.core.errors import Refused
from lab.deployments.pods import pod_log_tail
from lab.live import command_log
from tests.support.shipper_inputs import (
    fluent_bit,
    kubernetes_object,
    manifests,
    needs_helm,
    sasl,
    write,
)
from tests.unit.cli.test_shipper_fix_command import made_up  # noqa: F401  # It is a fixture.

pytestmark = pytest.mark.slow

MARK = "@PASSWORD@"
LOGIN = fluent_bit(sasl("me", "${LOGIN}")).rstrip() + "\n"
FROM_SECRET = {"name": "LOGIN", "valueFrom": {"secretKeyRef": {"name": "own", "key": "login"}}}
READS_SECRET = manifests(LOGIN, container={"env": [FROM_SECRET]})
TAIL = "[INPUT]\n    Name tail\n    Path /var/log/containers/*.log\n[OUTPUT]\n    Match *\n"
CHART = {
    "chart/Chart.yaml": "apiVersion: v2\nname: agent\nversion: 1.0.0\n",
    "chart/values.yaml": "auth: none\n",
    "chart/templates/all.yaml": manifests(fluent_bit(sasl("me", "{{ .Values.auth }}"))),
}


def as_yaml(objects):
    return "\n---\n".join(json.dumps(item, indent=2) for item in objects)


def way(name, files, *words, marks=()):
    return pytest.param(files, words, id=name, marks=marks)


def flux_way(name, secret, **reference):
    release = kubernetes_object(
        "HelmRelease",
        "agent",
        apiVersion="helm.toolkit.fluxcd.io/v2",
        spec={
            "chart": {"spec": {"chart": "./chart", "sourceRef": {"kind": "GitRepository"}}},
            "valuesFrom": [{"kind": "Secret", "name": "own", **reference}],
        },
    )
    objects = [release, kubernetes_object("Secret", "own", stringData=secret)]
    return way(name, CHART | {".git/HEAD": "", "a.yaml": objects}, "a.yaml", marks=needs_helm)


PATCHED_WAYS = [
    way("config", {"a.yaml": fluent_bit(sasl("me", f'"{MARK}"')).rstrip() + "\n"}, "a.yaml"),
    way("variable", {"a.yaml": LOGIN}, "a.yaml", "--set", f"LOGIN={MARK}"),
    way(
        "environment",
        {"a.yaml": manifests(LOGIN, container={"env": [{"name": "LOGIN", "value": MARK}]})},
        "a.yaml",
    ),
    way(
        "secret",
        {"a.yaml": [*READS_SECRET, kubernetes_object("Secret", "own", stringData={"login": MARK})]},
        "a.yaml",
    ),
    way(
        "encoded-secret",
        {"a.yaml": [*READS_SECRET, kubernetes_object("Secret", "own", data={"login": "@BASE64@"})]},
        "a.yaml",
    ),
    way(
        "basic-login",
        {
            "a.conf": f"{TAIL}    Name es\n    Host es.example\n    HTTP_User me\n    HTTP_Passwd {MARK}\n"
        },
        "a.conf",
    ),
    way(
        "bearer-token",
        {
            "a.conf": f"{TAIL}    Name http\n    Host in.example\n    Header Authorization Bearer {MARK}\n"
        },
        "a.conf",
    ),
    way(
        "chart-values",
        CHART | {"v.yaml": f'auth: "{MARK}"\n'},
        "chart",
        "-f",
        "v.yaml",
        marks=needs_helm,
    ),
    way("chart-set", CHART, "chart", "--set", f"auth={MARK}", marks=needs_helm),
]
ALLOY = {"image": "grafana/alloy:v1.9.0"}
OTHER_WAYS = [
    flux_way("flux-values", {"values.yaml": f"auth: {MARK}"}),
    flux_way("flux-value", {"login": MARK}, valuesKey="login", targetPath="auth"),
    way(
        "url",
        {
            "a.yaml": manifests(
                f"url: https://me:{MARK}@in.example/loki/api/v1/push", container=ALLOY
            )
        },
        "a.yaml",
    ),
    way(
        "destination",
        {"a.yaml": manifests("url: unknown", container=ALLOY)},
        "a.yaml",
        "--destination",
        f"loki=https://me:{MARK}@in.example/push",
    ),
]


@pytest.fixture(params=["zqxj", "Zq7x"], ids=["word", "mixed"])
def password(request):
    return request.param


@pytest.fixture
def run(lab, password, tmp_path, monkeypatch):
    """Return a function that runs `lab` with the password, and asserts that nothing shows it."""
    monkeypatch.setattr(command_log, "log_folder", lambda: tmp_path / "logs")
    encoded = base64.b64encode(password.encode()).decode()

    def filled(text):
        return text.replace(MARK, password).replace("@BASE64@", encoded)

    def call(files, *words):
        texts = {
            name: as_yaml(one) if isinstance(one, list) else one for name, one in files.items()
        }
        write(tmp_path, {name: filled(text) for name, text in texts.items()})
        answer = lab(*map(filled, words))

        left = {"the output": answer.text}
        for file in Path().rglob("*"):
            if file.is_file() and str(file) not in files:
                left[str(file)] = text_of(file)
        found = [name for name, text in left.items() if password in text or encoded in text]
        assert (found, any(name.startswith("logs/") for name in left)) == ([], True), answer.text
        return answer

    return call


def text_of(file):
    content = gzip.decompress(file.read_bytes()) if file.suffix == ".gz" else file.read_bytes()
    text = content.decode(errors="replace")
    if file.name == "fix.patch":  # The manual says that its context lines are exact.
        return re.sub(r"(?m)^ .*", "", text)
    return text


@pytest.mark.parametrize(("files", "words"), [*PATCHED_WAYS, *OTHER_WAYS])
def test_a_shipper_test_hides_it(run, made_up, password, files, words):  # noqa: F811
    assert run(files, "shipper", "test", *words, "--dry-run", "--verbose").code == 0
    assert run(files, "shipper", "test", *words, "--scenario", "outage", "--out", "out").code == 1

    kube = SimpleNamespace(text=lambda _: f"cannot log in with {password}, retrying")
    log = pod_log_tail(kube, made_up.tests[0].deployments[0], "pod")
    assert log == "cannot log in with ***, retrying"


@pytest.mark.parametrize(("files", "words"), PATCHED_WAYS)
def test_a_fix_hides_it(run, files, words):
    options = ("--scenario", "short-lived-pods,outage", "--verbose")
    answer = run(files, "shipper", "fix", *words, *options, "--dry-run")
    run(files, "shipper", "fix", *words, *options, "--out", "out")

    # A chart without a value for its config needs a kustomize patch, which would copy the password.
    assert Path("out/fix.patch").exists() or "would copy a credential" in answer.text, answer.text


DEPLOYMENT = ("--set", "workload.deployment=a.yaml")
SET_VALUES = "workload.deployment.set_values"


@pytest.mark.parametrize(
    "words",
    [
        ("run", "cascade", "--dry-run", *DEPLOYMENT, "--set", f"{SET_VALUES}=[LOGIN={MARK}]"),
        ("run", "cascade", "--world=sim", *DEPLOYMENT, f"--set={SET_VALUES}=[LOGIN={MARK}]"),
        ("run", "cascade", "--dry-run", *DEPLOYMENT, "--set", f"{SET_VALUES}=[a.token={MARK}]"),
        ("run", "cascade", "--dry-run", *DEPLOYMENT, "--set", f"{SET_VALUES}=[LOGIN={MARK}"),
        ("run", "cascade", "--dry-run", *DEPLOYMENT, "--set", f"{SET_VALUES}={{LOGIN: {MARK}}}"),
        ("run", "cascade", "--dry-run", *DEPLOYMENT, "--set", f"{SET_VALUES[:-1]}=[LOGIN={MARK}]"),
        (
            "run",
            "cascade",
            "--dry-run",
            "--set",
            f"workload.deployment={{path: a.yaml, set_values: [LOGIN={MARK}]}}",
        ),
        (
            "run",
            "cascade",
            "--dry-run",
            "--set",
            f"workload.deployment=oci://me:{MARK}@127.0.0.1:1/a",
        ),
        ("run", "mine.yaml", "--dry-run"),
        ("sweep", "cascade", "--dry-run", *DEPLOYMENT, "--vary", f"{SET_VALUES}=[LOGIN={MARK}],[]"),
        ("sweep", "cascade", "--dry-run", *DEPLOYMENT, "--arm", f"a: {SET_VALUES}=[LOGIN={MARK}]"),
        ("sweep", "cascade", "--dry-run", *DEPLOYMENT, "--arm", f"a: {SET_VALUES}=LOGIN=a {MARK}"),
        ("experiments", "show", "cascade", *DEPLOYMENT, "--set", f"{SET_VALUES}=[PASSWORD={MARK}]"),
        ("experiments", "new", "b.yaml", *DEPLOYMENT, "--set", f"{SET_VALUES}=[PASSWORD={MARK}]"),
        ("shipper", "test", "a.yaml", "--set-string", f"kafka.password={MARK}"),
    ],
    ids=" ".join,
)
def test_a_password_that_would_be_stored_is_refused_and_not_shown(run, words):
    experiment = (
        "name: mine\nexpected: {verdict: held}\n"
        f"workload: {{deployment: {{path: a.yaml, set_values: [LOGIN={MARK}]}}}}\n"
    )
    answer = run({"a.yaml": LOGIN, "mine.yaml": experiment}, *words)
    assert (answer.code, "No such option: --dry-run" in answer.text) == (2, False), answer.text


@pytest.mark.parametrize(
    "config",
    [
        '{"auths": {"registry.example": {"username": "me", "password": "@PASSWORD@"}',
        '{"auths": {"registry.example": "me:@PASSWORD@"}}',
        '{"auths": {"other.example": {"username": "me", "password": "@PASSWORD@"}}}',
    ],
)
def test_a_refused_pull_secret_is_not_quoted(tmp_path, password, config):
    (tmp_path / "login.json").write_text(config.replace(MARK, password))
    with pytest.raises(Refused) as refusal:
        read_pull_secret(tmp_path / "login.json", "registry.example/team")
    assert password not in str(refusal.value)


def test_the_name_of_a_secret_is_no_password(lab):
    answer = lab(
        "experiments",
        "show",
        "cascade",
        "--set",
        "workload.deployment=.",
        "--set",
        f"{SET_VALUES}=[existingSecret=own]",
    )
    assert "existingSecret=own" in answer.text


def test_only_the_user_can_read_the_logs(run, tmp_path):
    run({}, "experiments", "list")
    assert (tmp_path / "logs").stat().st_mode & 0o077 == 0


@pytest.mark.parametrize("word", ["password", "elastic", "kafka", "test"])
def test_the_plan_does_not_give_an_ordinary_word_away(lab, tmp_path, word):
    image = "docker.elastic.co/beats/filebeat:9.1.0"

    def plan(password):
        config = (
            "filebeat.inputs:\n- {type: filestream, id: a, paths: [/var/log/containers/*.log]}\n"
            f"output.kafka: {{hosts: ['kafka:9092'], topic: a, username: me, password: {password}}}\n"
        )
        write(tmp_path, {"filebeat.yml": config})
        text = lab("shipper", "test", "filebeat.yml", "--image", image, "--dry-run", "-v").text
        return re.sub(r"digest \w+", "", text)

    assert word in plan(word)
    assert plan(word) == plan("an0ther-One")
