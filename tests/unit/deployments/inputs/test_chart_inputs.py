"""A chart is rendered by helm with the user's values, and its errors show no password."""

import json
import tarfile

import pytest

from lab.core.errors import Refused
from lab.deployments.inputs.sources.chart import KUBERNETES_VERSION
from lab.deployments.inputs.sources.detect import chart_reference
from lab.deployments.load import load_deployment
from lab.experiments.shipper import ShipperInput
from lab.images import versions
from tests.support.shipper_inputs import (
    HELM,
    PASSWORD,
    container_of,
    find,
    fluent_bit,
    kubernetes_object,
    manifests,
    needs_helm,
    write,
)

_HOOK = kubernetes_object("Job", "migrate", "")
_HOOK["metadata"]["annotations"] = {"helm.sh/hook": "pre-install"}
_DAEMON_SET = manifests(
    namespace="{{ .Release.Namespace }}",
    container={"resources": {"limits": {"memory": "{{ .Values.memory }}"}}},
)[1]
_DAEMON_SET["metadata"]["annotations"] = {"restart": "{{ randAlphaNum 8 }}"}
CHART = {
    "chart/Chart.yaml": "apiVersion: v2\nname: team-agent\nversion: 1.2.3\n",
    "chart/values.yaml": json.dumps(
        {"memory": "64Mi", "config": {"pipeline": fluent_bit().replace("kafka", "es")}}
    ),
    "chart/templates/agent.yaml": [_DAEMON_SET, _HOOK],
    "chart/templates/config.yaml": """
apiVersion: v1
kind: ConfigMap
metadata: {name: agent}
data: {main.yaml: {{ toJson .Values.config.pipeline }} }
""",
    "chart/templates/NOTES.txt": '{{ if .Values.login }}{{ fail (printf "the login %v is too short" .Values.login) }}{{ end }}',
    "prod.yaml": json.dumps({"config": {"pipeline": fluent_bit()}}),
}


@pytest.fixture
def render(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    write(tmp_path, CHART)
    return lambda path="chart", **options: load_deployment(
        ShipperInput(path=path, **options), helm=lambda: HELM
    )


@needs_helm
def test_folder_and_archive_are_rendered_with_values(render, tmp_path):
    with tarfile.open("team-agent-1.2.3.tgz", "w:gz") as archive:
        archive.add("chart", "team-agent")
    for path in ("chart", "team-agent-1.2.3.tgz"):
        deployment = render(
            path, values=["prod.yaml"], set_values=["memory=99Mi"], namespace="logs"
        )
        assert (deployment.kind, deployment.name, deployment.workload.namespace) == (
            "chart",
            "team-agent",
            "logs",
        )
        assert container_of(deployment)["resources"] == {"limits": {"memory": "99Mi"}}
        assert deployment.left_out == (
            "The Job migrate is left out, because the lab runs no Helm hooks.",
        )


@needs_helm
def test_digest_follows_the_files_and_not_the_random_values(render, tmp_path):
    digest = render(values=["prod.yaml"]).digest
    write(tmp_path, {"chart/runs/1/verdict.json": "{}"})
    assert render(values=["prod.yaml"]).digest == digest
    write(tmp_path, {"chart/values.yaml": CHART["chart/values.yaml"].replace("64Mi", "65Mi")})
    assert render(values=["prod.yaml"]).digest != digest


@needs_helm
@pytest.mark.parametrize(
    ("values", "message"),
    [
        (
            {"config": {"pipelines": fluent_bit()}},
            "no value config.pipelines (mine.yaml, line 1), but it has config.pipeline",
        ),
        (
            {"pipeline": fluent_bit()},
            "no value pipeline (mine.yaml, line 1), but it has config.pipeline",
        ),
        ({"login": PASSWORD}, "the login *** is too short"),
        ({"login": {"password": "short"}}, "helm: "),
    ],
)
def test_mistake_in_the_values_is_named(render, tmp_path, values, message):
    write(tmp_path, {"mine.yaml": json.dumps(values)})
    with pytest.raises(Refused) as raised:
        render(values=["mine.yaml"])
    assert message in str(raised.value)
    assert PASSWORD not in str(raised.value)
    assert "password:short" not in str(raised.value)


@needs_helm
def test_password_with_a_comma_in_set_is_not_shown(render):
    with pytest.raises(Refused, match="has no value") as raised:
        render(set_values=["login=first,sec0nd"])
    assert "sec0nd" not in str(raised.value)


@needs_helm
def test_chart_sees_the_kinds_that_the_cluster_serves(render, tmp_path):
    version = '{{ ternary "policy/v1" "policy/v1beta1" (.Capabilities.APIVersions.Has "policy/v1/PodDisruptionBudget") }}'
    write(
        tmp_path,
        {
            "chart/templates/budget.yaml": f"apiVersion: {version}\nkind: PodDisruptionBudget\nmetadata: {{name: agent}}\n"
        },
    )
    assert find(render(values=["prod.yaml"]), "PodDisruptionBudget")["apiVersion"] == "policy/v1"


@needs_helm
def test_messages_of_a_pull_are_not_read_as_an_object(render, tmp_path):
    messages = "Pulled: registry.example/charts/agent:1.2.3\nDigest: sha256:0a1b\n"
    write(tmp_path, {"helm": f"#!/bin/sh\nprintf '{messages}'\nexec {HELM} \"$@\"\n"})
    (tmp_path / "helm").chmod(0o755)
    source = ShipperInput(path="chart", values=["prod.yaml"])
    assert load_deployment(source, helm=lambda: tmp_path / "helm").topic_names == ("events",)
    write(
        tmp_path,
        {
            "piped.yaml": messages
            + "".join(f"---\n{json.dumps(item, indent=2)}\n" for item in manifests())
        },
    )
    assert render("piped.yaml").topic_names == ("events",)


@needs_helm
def test_chart_without_a_daemon_set_is_not_taken_for_an_operator(render, tmp_path):
    (tmp_path / "chart/templates/agent.yaml").unlink()
    with pytest.raises(Refused, match="only ConfigMap\n  try: turn the DaemonSet on"):
        render()


@pytest.mark.parametrize(
    ("name", "is_chart"),
    [
        ("fluent/fluent-bit", True),
        ("oci://registry.example/charts/agent", True),
        ("./missing", False),
        ("conf/missing.yaml", False),
    ],
)
def test_chart_in_a_repository_is_told_from_a_wrong_path(tmp_path, monkeypatch, name, is_chart):
    monkeypatch.chdir(tmp_path)
    assert chart_reference(name) == (name if is_chart else None)


def test_charts_are_rendered_for_the_lab_s_kubernetes():
    assert KUBERNETES_VERSION == versions.KUBERNETES
