"""A HelmRelease, an Application, a helmfile and a kustomization are rendered with their values, by the real helm."""

import base64
import json

import pytest

from lab.core.errors import Refused
from lab.deployments.inputs.sources import chart
from lab.deployments.inputs.wrappers import helmfile as helmfiles
from lab.deployments.plan import plan_lines
from tests.support.shipper_inputs import (
    PASSWORD,
    container_of,
    find,
    kubernetes_object,
    manifests,
    needs_helm,
    needs_kubectl,
    write,
)
from tests.support.wrappers import (
    IN_GIT,
    IN_REPOSITORY,
    TEAM,
    WRAPPERS,
    application,
    flux_source,
    from_secret,
    helm_release,
    helmfile,
    kustomization,
    release_name,
    seen,
)

pytestmark = needs_helm


@needs_kubectl
@pytest.mark.parametrize("name", [*WRAPPERS, "."])
def test_wrapper_is_tested_with_its_values_also_after_a_chart(load, name):
    for deployment in (load(WRAPPERS, name), load({}, "charts/agent", values=[name])):
        assert ([broker.host for broker in deployment.brokers], deployment.topic_names) == (
            ["queue.example.com"],
            ("team-logs",),
        )
        assert (deployment.name, deployment.kind, deployment.workload.namespace) == (
            "agent",
            "chart",
            "logging",
        )


@needs_kubectl
@pytest.mark.parametrize("name", WRAPPERS)
def test_options_are_applied_after_the_wrapper(load, name):
    files = {name: WRAPPERS[name], "mine.yaml": "broker: mine.example\ntopic: lost"}
    assert seen(load(files, values=["mine.yaml"], set_values=["topic=mine"])) == {
        "broker": "mine.example",
        "topic": "mine",
    }


@needs_kubectl
@pytest.mark.parametrize("kind", ["flux", "argo", "helmfile", "kustomize"])
def test_chart_is_downloaded_in_the_wrappers_version_and_not_into_the_working_copy(
    load, repository, tmp_path, kind
):
    argo_source = {
        "repoURL": repository,
        "chart": "agent",
        "targetRevision": "1.0.0",
        "helm": {"valueFiles": ["prod.yaml"]},
    }
    files = {
        "flux": {
            "app/release.yaml": [
                helm_release(chart=IN_REPOSITORY | {"valuesFiles": ["values.yaml", "./prod.yaml"]})
            ],
            "sources/team.yaml": [flux_source("HelmRepository", url=repository)],
        },
        "argo": {"app.yaml": [application(argo_source)]},
        "helmfile": {
            "helmfile.yaml": helmfile(
                f"repositories: [{{name: team, url: '{repository}'}}]\n",
                chart="team/agent",
                version="1.0.0",
            )
        },
        "kustomize": {"app/kustomization.yaml": kustomization(repo=repository, version="1.0.0")},
    }[kind]
    write(tmp_path, files | {"agent/Chart.yaml": "a folder of the chart's name is not the chart"})
    before = set(tmp_path.rglob("*"))
    assert seen(load(files)) == {"packaged": "1.0.0"} | (
        {"a": "in-chart"} if kind in ("flux", "argo") else {}
    )
    assert seen(load(files, version="2.0.0"))["packaged"] == "2.0.0"
    assert set(tmp_path.rglob("*")) == before


def test_advice_for_a_chart_that_cannot_be_downloaded_works(load, repository):
    url = repository.replace("://", f"://me:{PASSWORD}@") + "/moved"
    files = {
        "app.yaml": [
            application({"repoURL": url, "chart": "agent", "helm": {"valuesObject": TEAM}})
        ]
    }
    with pytest.raises(Refused, match=r"lab shipper test CHART -f app\.yaml") as raised:
        load(files)
    assert PASSWORD not in str(raised.value)
    assert seen(load(files, "charts/agent", values=["app.yaml"])) == TEAM


@pytest.mark.parametrize(
    "files",
    [
        {
            "a.yaml": [
                helm_release(chart=IN_REPOSITORY | {"version": "1.2"}),
                flux_source("HelmRepository", url="oci://r.example/c/"),
            ]
        },
        {
            "a.yaml": [
                helm_release(
                    chart=None,
                    chartRef={"kind": "OCIRepository", "name": "team", "namespace": "flux-system"},
                )
            ],
            "b.yaml": [
                flux_source("OCIRepository", url="oci://r.example/c/agent", ref={"tag": "1.2"})
            ],
        },
        {
            "a.yaml": [
                application({"repoURL": "r.example/c", "chart": "agent", "targetRevision": "1.2"})
            ]
        },
        {
            "helmfile.yaml": helmfile(
                "repositories: [{name: t, url: r.example/c, oci: true}]\n",
                chart="t/agent",
                version="1.2",
            )
        },
    ],
    ids=["HelmRepository", "OCIRepository", "Application", "helmfile"],
)
def test_chart_in_an_oci_registry_is_located(load, monkeypatch, files):
    def render(release, _):
        raise Refused(f"{release.repository}|{release.chart}|{release.version}")

    monkeypatch.setattr(chart, "render", render)
    with pytest.raises(Refused) as raised:
        load(files)
    assert raised.value.tried == "|oci://r.example/c/agent|1.2"


def test_flux_merges_values_in_its_order_and_hides_those_from_a_secret(load):
    references = [
        {"kind": "ConfigMap", "name": "common", "valuesKey": "size", "targetPath": "d"},
        {"kind": "ConfigMap", "name": "common"},
        {"kind": "Secret", "name": "login"},
        {"kind": "Secret", "name": "absent", "optional": True},
        {"kind": "Secret", "name": "absent", "valuesKey": "it", "targetPath": "kafka.password"},
    ]
    release = helm_release(
        chart=IN_GIT | {"valuesFiles": ["charts/agent/prod.yaml"]},
        targetNamespace="agents",
        valuesFrom=references,
        values={"c": "inline", "d": "inline", "e": "$${HOST} ${STAGE:=test} ${OWN}"},
    )
    secret = base64.b64encode(f"b: {PASSWORD}\nc: secret".encode()).decode()
    deployment = load(
        {
            "apps/agent/release.yaml": [
                release,
                kubernetes_object("Secret", "login", data={"values.yaml": secret}),
            ],
            "apps/common.yaml": [
                kubernetes_object(
                    "ConfigMap", "common", data={"values.yaml": "b: map\nf: near", "size": "7"}
                )
            ],
            "far/common.yaml": [
                kubernetes_object(
                    "ConfigMap", "common", data={"values.yaml": "f: far", "size": "8"}
                )
            ],
        }
    )
    expected = {
        "a": "in-chart",
        "b": PASSWORD,
        "c": "inline",
        "d": 7,
        "e": "${HOST} test ${OWN}",
        "f": "near",
    }
    assert seen(deployment) == expected | {"kafka": {"password": "stand-in-password"}}
    assert (release_name(deployment), deployment.workload.namespace) == ("agents-agent", "agents")
    assert deployment.redact(PASSWORD) == "***"
    assert "optional values from the Secret absent are left out" in str(plan_lines(deployment))


def test_empty_value_in_a_wrapper_removes_the_charts_default(load):
    files = {
        "a.yaml": [helm_release(values={"extra": None})],
        "charts/agent/values.yaml": json.dumps(TEAM | {"extra": "default"}),
    }
    assert seen(load(files)) == TEAM


@needs_kubectl
def test_flux_gets_the_generated_values_patches_and_other_objects_of_its_kustomization(load):
    limit = [
        {
            "op": "add",
            "path": "/spec/template/spec/containers/0/resources",
            "value": {"limits": {"memory": "77Mi"}},
        }
    ]
    after = {
        "patches": [{"target": {"kind": "DaemonSet"}, "patch": json.dumps(limit)}],
        "images": [{"name": "fluent/fluent-bit", "newTag": "9"}],
    }
    reference = {
        "kind": "ConfigMap",
        "version": "v1",
        "fieldSpecs": [{"path": "spec/valuesFrom/name", "kind": "HelmRelease"}],
    }
    generators = [{"name": "values", "namespace": "logging", "files": ["values.yaml=team.yaml"]}]
    files = {
        "base/release.yaml": [
            helm_release(
                valuesFrom=[{"kind": "ConfigMap", "name": "values"}],
                postRenderers=[{"kustomize": after}],
            )
        ],
        "base/more.yaml": [
            helm_release("fluent-bit-exporter"),
            kubernetes_object("ConfigMap", "scripts"),
        ],
        "base/team.yaml": json.dumps(TEAM),
        "base/names.yaml": json.dumps({"nameReference": [reference]}),
        "base/kustomization.yaml": json.dumps(
            {
                "resources": ["release.yaml", "more.yaml"],
                "configMapGenerator": generators,
                "configurations": ["names.yaml"],
            }
        ),
        "prod/patch.yaml": [
            helm_release(values={"topic": "prod"}) | {"spec": {"values": {"topic": "prod"}}}
        ],
        "prod/kustomization.yaml": "resources: [../base]\npatches: [{path: patch.yaml}]",
    }
    base = load(files)
    assert (seen(base), base.images) == (TEAM, ("fluent/fluent-bit:9",))
    assert container_of(base)["resources"] == {"limits": {"memory": "77Mi"}}
    assert sorted(
        item["metadata"]["name"] for item in base.objects if item["kind"] == "ConfigMap"
    ) == ["agent", "scripts", "seen"]
    assert (
        load({}, "prod", release="agent").topic_names
        == load({}, "prod/patch.yaml").topic_names
        == ("prod",)
    )


def test_advice_for_an_encrypted_secret_works(load):
    encrypted = kubernetes_object(
        "Secret",
        "login",
        stringData={"values.yaml": "ENC[AES256_GCM,data:x]"},
        sops={"version": "3"},
    )
    with pytest.raises(Refused) as raised:
        load({"a.yaml": [from_secret()], "login.sops.yaml": [encrypted]})
    assert raised.value.next_step == "lab shipper test a.yaml -f <(sops --decrypt login.sops.yaml)"
    decrypted = kubernetes_object("Secret", "login", stringData={"values.yaml": "a: 1"})
    assert seen(
        load({".plain/login.yaml": [decrypted]}, "a.yaml", values=[".plain/login.yaml"])
    ) == {"a": 1}


def test_argo_merges_values_in_its_order(load):
    parameters = [
        {"name": "d", "value": "one,two"},
        {"name": "e", "value": "7", "forceString": True},
        {"name": "f", "value": "$ARGOCD_APP_NAME"},
        {"name": "h", "value": "lost", "forceString": True},
    ]
    helm = {
        "releaseName": "logs",
        "valueFiles": [
            "prod.yaml",
            "../../env/first.yaml",
            "$values/env/second.yaml",
            "absent.yaml",
        ],
        "ignoreMissingValueFiles": True,
        "values": "c: inline\nd: inline",
        "parameters": parameters,
        "fileParameters": [{"name": "g", "path": "/env/script.lua"}],
    }
    sources = [{"ref": "values"}, {"path": "charts/agent", "helm": helm}, {"path": "extras"}]
    files = {
        "env/first.yaml": "b: first\ni: first",
        "env/second.yaml": "b: second\nc: second",
        "env/script.lua": "return 1, 2\n",
    }
    files["extras/scripts.yaml"] = [kubernetes_object("ConfigMap", "scripts", "")]
    deployment = load({"apps/a.yaml": [application(*sources)], **files}, set_values=["h=mine"])
    expected = {
        "a": "in-chart",
        "b": "second",
        "c": "inline",
        "d": "one,two",
        "e": "7",
        "f": "agent",
        "g": "return 1, 2\n",
    }
    assert (seen(deployment), release_name(deployment)) == (
        expected | {"h": "mine", "i": "first"},
        "logs",
    )
    assert find(deployment, "ConfigMap", "scripts")["metadata"]["namespace"] == "logging"


@needs_kubectl
def test_argo_reads_manifests_and_kustomizations_also_from_another_folder(load, monkeypatch):
    files = {
        "plain/deep/all.yaml": manifests(namespace=""),
        "plain/deep/kustomization.yaml": "resources: [all.yaml]",
    }
    plain = application(path="plain", directory={"recurse": True})
    changed = application(
        path="plain/deep", kustomize={"images": ["fluent/fluent-bit=mirror:5000/fluent-bit:7"]}
    )
    deployment = load({"apps/plain.yaml": [plain], "apps/changed.yaml": [changed], **files})
    assert (deployment.kind, deployment.workload.namespace) == ("manifests", "logging")
    monkeypatch.chdir("apps")
    assert load({}, "changed.yaml").images == ("mirror:5000/fluent-bit:7",)


def test_helmfile_merges_values_in_its_order(load):
    release = {
        "chart": "../charts/agent",
        "values": ["env/*.yaml", {"b": "inline", "c": "inline"}, "absent.yaml"],
        "missingFileHandler": "Warn",
        "set": [
            {"name": "c", "value": "one,two"},
            {"name": "d", "values": [1, 2]},
            {"name": "e", "file": "env/1.yaml"},
        ],
        "setString": [{"name": "f", "value": 7}],
    }
    text = helmfile(
        "environments: {default: {}}\n---\n",
        [{"name": "fluent-bit", "chart": "old/fluent-bit", "installed": False}],
        **release,
    )
    deployment = load(
        {
            "deploy/helmfile.yaml": text,
            "deploy/env/1.yaml": "a: 1\nb: 1",
            "deploy/env/2.yaml": "a: 2",
        },
        "deploy",
    )
    assert seen(deployment) == {
        "a": 2,
        "b": "inline",
        "c": "one,two",
        "d": [1, 2],
        "e": "a: 1\nb: 1",
        "f": "7",
    }


TEMPLATED = {
    "helmfile.yaml.gotmpl": "environments: {default: {}, prod: {}}\n---\nhelmfiles: [logs/helmfile.yaml.gotmpl]\n",
    "logs/helmfile.yaml.gotmpl": """
environments:
  default: {values: [{stage: test, old: {enabled: false}}]}
  prod: {values: [{stage: prod, old: {enabled: false}}]}
---
releases:
  - {name: fluent-bit-old, chart: ../charts/agent, condition: old.enabled}
  - name: agent
    chart: ../charts/agent
    values: [values.yaml.gotmpl, {a: "{{ .Environment.Name }}"}]
""",
    "logs/values.yaml.gotmpl": "topic: logs-{{ .Values.stage }}",
}


@pytest.mark.needs("helmfile")
def test_helmfile_fills_in_its_templates(load, monkeypatch):
    assert seen(load(TEMPLATED)) == {"topic": "logs-test", "a": "default"}
    monkeypatch.setenv("HELMFILE_ENVIRONMENT", "prod")
    assert seen(load(TEMPLATED, ".", release="agent")) == {"topic": "logs-prod", "a": "prod"}


def test_output_of_helmfile_is_read_with_its_folders_and_conditions(load, tmp_path, monkeypatch):
    """The program is replaced by its output for the files above, in the form of helmfile 1.5.2."""
    old = {"name": "fluent-bit-old", "chart": "../charts/agent", "condition": "old.enabled"}
    state = helmfile(
        "renderedvalues: {old: {enabled: false}}\n",
        [old],
        chart="../charts/agent",
        values=[{"a": "default"}],
    )
    parts = {"logs/helmfile.yaml.gotmpl": state, "helmfile.yaml.gotmpl": "templates: {}\n"}
    output = "".join(f"---\n#  Source: {tmp_path}/{name}\n\n{text}" for name, text in parts.items())
    write(tmp_path, {"output.txt": output, "program": f"#!/bin/sh\ncat {tmp_path}/output.txt\n"})
    (tmp_path / "program").chmod(0o755)
    monkeypatch.setattr(helmfiles.shell, "which", lambda _: tmp_path / "program")
    assert seen(load(TEMPLATED)) == {"a": "default"}


def test_templates_without_helmfile_are_refused(load, monkeypatch):
    monkeypatch.setattr(helmfiles.shell, "which", lambda _: None)
    with pytest.raises(Refused, match="helmfile is not installed"):
        load({"helmfile.yaml": helmfile(values=["values.yaml.gotmpl"])})


@needs_kubectl
@pytest.mark.parametrize(
    ("merge", "expected"),
    [
        ("override", {"a": "inline", "b": "file"}),
        ("merge", {"a": "file", "b": "file"}),
        ("replace", {"a": "inline"}),
    ],
)
def test_kustomize_merges_values_in_its_order_and_applies_overlays(load, merge, expected):
    entry = {
        "valuesFile": "v.yaml",
        "valuesInline": {"a": "inline", "c": "inline"},
        "additionalValuesFiles": ["w.yaml"],
        "valuesMerge": merge,
    }
    patch = kubernetes_object("DaemonSet", apiVersion="apps/v1", spec={"minReadySeconds": 7})
    files = {
        "prod/kustomization.yaml": "resources: [../base]\npatches: [{path: ../shared/patch.yaml}]\n"
        "configMapGenerator: [{name: scripts, files: [tag.lua=lua/tag.lua]}]\ngeneratorOptions: {disableNameSuffixHash: true}",
        "prod/lua/tag.lua": "return 1",
        "shared/patch.yaml": [patch],
        "base/kustomization.yaml": kustomization(
            {"helmGlobals": {"chartHome": "../charts"}}, **entry
        ),
        "base/v.yaml": "a: file\nb: file",
        "base/w.yaml": "c: last",
    }
    deployment = load(files)
    assert seen(deployment) == expected | {"c": "last"}
    assert find(deployment, "DaemonSet")["spec"]["minReadySeconds"] == 7
    assert find(deployment, "ConfigMap", "scripts")["data"] == {"tag.lua": "return 1"}


def test_the_shippers_release_is_chosen_without_resolving_the_others(load):
    files = {
        "all.yaml": [
            helm_release("loki", IN_REPOSITORY),
            helm_release("fluent-bit"),
            helm_release("agent"),
        ]
    }
    assert (load(files).name, load(files, release="agent").name) == ("fluent-bit", "agent")
