"""A chart is rendered by helm with the user's values, and its errors show no password."""

import json
import shutil
import tarfile

import pytest

from lab.core import paths
from lab.core.errors import Refused
from lab.images import versions
from lab.shippers.deployment import ShipperInput
from lab.shippers.inputs.chart import KUBERNETES_VERSION
from lab.shippers.inputs.detect import chart_reference
from lab.shippers.load import load_deployment
from tests.shipper_inputs import PASSWORD, container_of, fluent_bit, kubernetes_object, manifests, write

HELM = shutil.which("helm") or next(paths.cache().glob("tools/helm-*/helm"), None)
needs_helm = pytest.mark.skipif(not HELM, reason="helm is not installed")

_HOOK = kubernetes_object("Job", "migrate", "")
_HOOK["metadata"]["annotations"] = {"helm.sh/hook": "pre-install"}
_DAEMON_SET = manifests(namespace="{{ .Release.Namespace }}", container={"resources": {"limits": {"memory": "{{ .Values.memory }}"}}})[1]
_DAEMON_SET["metadata"]["annotations"] = {"restart": "{{ randAlphaNum 8 }}"}
CHART = {
    "chart/Chart.yaml": "apiVersion: v2\nname: team-agent\nversion: 1.2.3\n",
    "chart/values.yaml": json.dumps({"memory": "64Mi", "config": {"pipeline": fluent_bit().replace("kafka", "es")}}),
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
    return lambda path="chart", **options: load_deployment(ShipperInput(path=path, **options), helm=lambda: HELM)


@needs_helm
def test_folder_and_archive_are_rendered_with_values(render, tmp_path):
    with tarfile.open("team-agent-1.2.3.tgz", "w:gz") as archive:
        archive.add("chart", "team-agent")
    for path in ("chart", "team-agent-1.2.3.tgz"):
        deployment = render(path, values=["prod.yaml"], set_values=["memory=99Mi"], namespace="logs")
        assert (deployment.kind, deployment.name, deployment.workload.namespace) == ("chart", "team-agent", "logs")
        assert container_of(deployment)["resources"] == {"limits": {"memory": "99Mi"}}
        assert deployment.left_out == ("The Job migrate is left out, because the lab runs no Helm hooks.",)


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
        ({"config": {"pipelines": fluent_bit()}}, "no value config.pipelines (mine.yaml, line 1), but it has config.pipeline"),
        ({"pipeline": fluent_bit()}, "no value pipeline (mine.yaml, line 1), but it has config.pipeline"),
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


@pytest.mark.parametrize(
    ("name", "is_chart"),
    [("fluent/fluent-bit", True), ("oci://registry.example/charts/agent", True), ("./missing", False), ("conf/missing.yaml", False)],
)
def test_chart_in_a_repository_is_told_from_a_wrong_path(tmp_path, monkeypatch, name, is_chart):
    monkeypatch.chdir(tmp_path)
    assert chart_reference(name) == (name if is_chart else None)


def test_charts_are_rendered_for_the_lab_s_kubernetes():
    assert KUBERNETES_VERSION == versions.KUBERNETES
