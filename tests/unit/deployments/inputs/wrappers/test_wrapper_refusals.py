"""A wrapper that is damaged, generated or cannot be resolved is refused with advice that works."""

import contextlib
import json
from pathlib import Path

import pytest
import yaml
from hypothesis import HealthCheck, example, given, settings
from hypothesis import strategies as st

from lab.core.errors import Refused
from lab.deployments.inputs.sources import chart
from lab.deployments.load import load_deployment
from lab.experiments.shipper import ShipperInput
from tests.support.shipper_inputs import (
    HELM,
    PASSWORD,
    kubernetes_object,
    manifests,
    needs_helm,
    needs_kubectl,
    places,
    write,
)
from tests.support.wrappers import (
    CHART,
    IN_GIT,
    IN_REPOSITORY,
    TEAM,
    application,
    from_secret,
    helm_release,
    helmfile,
    kustomization,
    seen,
)

pytestmark = needs_helm


ENCRYPTED = f"login: ENC[AES256_GCM,data:{PASSWORD}]\nsops: {{mac: 'ENC[x]', version: 3.9.0}}\n"
TWICE = {
    f"{stage}/values.yaml": [
        kubernetes_object("ConfigMap", "values", data={"values.yaml": f"a: {stage}"})
    ]
    for stage in ("x", "y")
}


@pytest.mark.parametrize(
    ("files", "options", "message"),
    [
        (
            {"a.yaml": [helm_release("one"), helm_release("two")]},
            {},
            "several releases: one and two\n  try: select one, for example: --release one",
        ),
        ({"a.yaml": [helm_release()]}, {"release": "agnet"}, "a.yaml has only agent"),
        ({"a.yaml": [helm_release(chart=IN_REPOSITORY)]}, {}, "has the HelmRepository team\n"),
        (
            {"a.yaml": [helm_release(chart=IN_GIT | {"chart": "other"})]},
            {},
            "lab shipper test CHART -f a.yaml",
        ),
        ({"a.yaml": [helm_release(values=[PASSWORD])]}, {}, "the field spec.values"),
        (
            {"a.yaml": [from_secret()]},
            {},
            "lab shipper test a.yaml -f <(kubectl --namespace logging get secret login -o yaml)",
        ),
        (
            {
                "a.yaml": [helm_release(valuesFrom=[{"kind": "ConfigMap", "name": "values"}])],
                **TWICE,
            },
            {},
            "-f x/values.yaml",
        ),
        (
            {"a.yaml": [application(helm={"valueFiles": ["absent.yaml"]})]},
            {},
            "has its values file absent.yaml",
        ),
        (
            {"a.yaml": [application(plugin={"name": "vault"})]},
            {},
            "argocd app manifests agent | lab shipper test -",
        ),
        ({"a.yaml": [application(path="elsewhere")]}, {}, "this working copy has no such folder"),
        (
            {"a.yaml": [application() | {"kind": "ApplicationSet"}]},
            {},
            "argocd appset generate a.yaml",
        ),
        (
            {"helmfile.yaml": helmfile(secrets=["s.yaml"])},
            {},
            "helmfile --file helmfile.yaml --selector name=agent template | lab",
        ),
        (
            {"helmfile.yaml": helmfile(values=["absent.yaml"])},
            {},
            "its values file absent.yaml does not exist",
        ),
        (
            {"helmfile.yaml": helmfile(values=["s.yaml"]), "s.yaml": ENCRYPTED},
            {},
            "SOPS has encrypted it",
        ),
        (
            {"helmfile.yaml": helmfile(values=["s.yaml"]), "s.yaml": b"\0GITCRYPT\0\xff"},
            {},
            "git-crypt unlock",
        ),
        (
            {"a.yaml": manifests()},
            {"path": "charts/agent", "values": ["a.yaml"]},
            "it has Kubernetes objects",
        ),
        ({"a.yaml": [helm_release()]}, {"values": ["a.yaml"]}, "give it alone"),
        ({"a.yaml": manifests()}, {"release": "agent"}, "leave out --release"),
    ],
    ids=lambda value: value[:30] if isinstance(value, str) else "",
)
def test_what_cannot_be_resolved_is_refused(load, files, options, message):
    with pytest.raises(Refused) as raised:
        load(files, **options)
    assert message in str(raised.value)
    assert PASSWORD not in str(raised.value)


@settings(
    max_examples=150, derandomize=True, suppress_health_check=[HealthCheck.function_scoped_fixture]
)
@given(
    kind=st.integers(0, 3),
    index=st.integers(0, 60),
    value=st.sampled_from(
        [None, "", "x", "/", "..", "\0", "*", 7, True, [], ["x"], [{}], {}, {"name": "x"}]
    ),
)
@example(kind=0, index=17, value="*")
def test_loader_never_crashes_on_a_wrong_field(load, monkeypatch, kind, index, value):
    def stop(*_, **__):
        raise Refused("start a program")

    monkeypatch.setattr(chart.shell, "run_unchecked", stop)
    values_file = "charts/agent/prod.yaml"
    helm = {
        "valueFiles": ["prod.yaml"],
        "parameters": [{"name": "a", "value": "b"}],
        "fileParameters": [{"name": "a", "path": "prod.yaml"}],
    }
    release = helm_release(
        chart=IN_GIT | {"valuesFiles": [values_file]},
        valuesFrom=[{"kind": "Secret", "name": "login"}],
    )
    name, documents = [
        (
            "flux/a.yaml",
            [release, kubernetes_object("Secret", "login", data={"values.yaml": "YTogMQ=="})],
        ),
        (
            "argo/a.yaml",
            [
                application(
                    {"path": "charts/agent", "helm": helm},
                    {"path": "charts", "directory": {"recurse": False}},
                )
            ],
        ),
        (
            "helmfile.yaml",
            [
                {
                    "releases": [
                        {
                            "name": "a",
                            "chart": "charts/agent",
                            "values": [values_file],
                            "set": [{"name": "a", "file": values_file}],
                        }
                    ]
                }
            ],
        ),
        (
            "kustomization.yaml",
            [
                json.loads(
                    kustomization(
                        {"resources": ["charts"]}, valuesFile=values_file, valuesInline=TEAM
                    )
                )
            ],
        ),
    ][kind]
    documents = json.loads(json.dumps(documents))
    found = list(places(documents))
    holder, key = found[index % len(found)]
    holder[key] = value
    text = (
        f"releases: {json.dumps(documents[0].get('releases'))}"
        if kind == 2 and isinstance(documents[0], dict)
        else documents
    )
    with contextlib.suppress(Refused):
        load({name: text})
    Path(name).unlink()


def generating(name, *wrappers):
    """Return a chart that has only these wrappers."""
    return {
        f"{name}/Chart.yaml": f"apiVersion: v2\nname: {name}\nversion: 1.0.0\n",
        f"{name}/templates/all.yaml": list(wrappers),
    }


def named(item, name):
    return item | {"metadata": item["metadata"] | {"name": name}}


APPS = generating(
    "apps",
    named(application(path="absent"), "backups"),
    named(
        application(helm={"valuesObject": {"topic": "{{ .Values.topic | default `team-logs` }}"}}),
        "{{ .Release.Name }}-agent",
    ),
)


@needs_kubectl
@pytest.mark.parametrize(
    "files",
    [
        {},
        {"root.yaml": [named(application(path="apps"), "root")]},
        {
            "kustomization.yaml": json.dumps(
                {
                    "helmGlobals": {"chartHome": "."},
                    "helmCharts": [{"name": "apps", "releaseName": "apps"}],
                }
            )
        },
    ],
    ids=["chart", "application", "kustomization"],
)
def test_advice_for_generated_applications_selects_one(load, files):
    path = next(iter(files), "apps")
    with pytest.raises(Refused, match="several releases") as raised:
        load(APPS | files, path)
    name = "root-agent" if "root-agent" in str(raised.value) else "apps-agent"
    assert load({}, path, release=name).topic_names == ("team-logs",)


def test_values_apply_to_the_chart_that_generates_the_wrapper(load):
    deployment = load(APPS, "apps", release="apps-agent", set_values=["topic=own"])
    assert (deployment.topic_names, seen(deployment)) == (("own",), {"topic": "own"})
    assert load(generating("flux", helm_release(values=TEAM)), "flux").topic_names == ("team-logs",)


def test_application_that_generates_itself_is_followed_once(load):
    files = {
        "apps/root.yaml": [named(application(path="apps"), "root")],
        "apps/agent.yaml": [application(helm={"valuesObject": TEAM})],
    }
    assert load(files).topic_names == ("team-logs",)


@needs_kubectl
@pytest.mark.parametrize("is_inline", [False, True])
def test_generator_of_kustomize_is_rendered_beside_other_generators(load, is_inline):
    head = {"apiVersion": "builtin", "metadata": {"name": "more"}}
    generator = head | {
        "kind": "HelmChartInflationGenerator",
        "name": "agent",
        "chartHome": "../charts",
        "valuesInline": TEAM,
    }
    both = [generator, head | {"kind": "ConfigMapGenerator", "literals": ["a=b"]}]
    tree = {"generators": [*map(json.dumps, both)] if is_inline else ["chart.yaml"]}
    deployment = load({"prod/kustomization.yaml": json.dumps(tree), "prod/chart.yaml": both})
    assert (
        seen(deployment),
        any(item.get("data") == {"a": "b"} for item in deployment.objects),
    ) == (TEAM, True)


@pytest.mark.parametrize(
    "way",
    [("fleet/fleet.yaml", []), ("fleet", []), ("charts/agent", ["fleet/fleet.yaml"])],
    ids=range(3),
)
def test_bundle_of_fleet_is_refused_with_a_command_that_works(load, way):
    helm = {"chart": "../charts/agent", "releaseName": "logs", "valuesFiles": ["prod.yaml"]}
    files = {
        "fleet/fleet.yaml": yaml.safe_dump({"defaultNamespace": "logging", "helm": helm}),
        "fleet/prod.yaml": yaml.safe_dump(TEAM),
    }
    with pytest.raises(Refused, match=r"Rancher Fleet") as raised:
        load(files, way[0], values=way[1])
    assert raised.value.next_step.endswith(
        "lab shipper test charts/agent --release logs --namespace logging -f fleet/prod.yaml"
    )
    assert (
        seen(
            load(
                {}, "charts/agent", release="logs", namespace="logging", values=["fleet/prod.yaml"]
            )
        )
        == TEAM
    )


@pytest.mark.parametrize(
    ("text", "warning"),
    [
        ("# nothing\n", "is empty"),
        ("agent: {topic: a}", "may have no effect"),
        ("topic: a\nother: b", None),
    ],
)
def test_values_file_without_an_effect_gets_a_warning(load, text, warning):
    warnings = load({"own.yaml": text}, "charts/agent", values=["own.yaml"]).warnings
    assert [warning in one for one in warnings] == [True] * bool(warning)


def test_empty_name_of_a_chart_in_the_current_folder_takes_a_wrapper(tmp_path, monkeypatch):
    write(tmp_path, CHART | {"release.yaml": json.dumps(helm_release(values=TEAM))})
    monkeypatch.chdir(tmp_path / "charts/agent")
    source = ShipperInput(path="", values=["../../release.yaml"])
    assert seen(load_deployment(source, helm=lambda: HELM)) == TEAM


@pytest.mark.parametrize("release", [helm_release(), from_secret(optional=True)])
def test_empty_mapping_beside_a_release_is_refused_whatever_its_values_are(load, release):
    with pytest.raises(Refused, match="it is not a Kubernetes object"):
        load({"a.yaml": json.dumps(release) + "\n---\n{}\n"})
