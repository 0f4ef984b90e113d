"""Edits go into the values inside a wrapper, or into the files that it names."""

import textwrap

import pytest
import yaml

from lab.shippers.fixes.changes import NotExpressible
from tests.support.fix_charts import FRAGMENTS, KAFKA_FRAGMENT, STATE, TREE, patched, setting
from tests.support.shipper_inputs import needs_helm, needs_kubectl, write

pytestmark = needs_helm

EDITS = [setting("pipeline", "outputs", 0, "Retry_Limit", "no_limits"), STATE]
RELEASE = """\
apiVersion: helm.toolkit.fluxcd.io/v2
kind: HelmRelease
metadata: {name: agent, namespace: logging}
spec:
  chart:
    spec: {chart: ./chart, sourceRef: {kind: GitRepository, name: platform}}
"""
APPLICATION = """\
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata: {name: agent}
spec:
  destination: {namespace: logging}
  source:
    repoURL: https://git.example/platform.git
    path: chart
"""
SOURCES = (
    APPLICATION.partition("  source:")[0]
    + "  sources:\n    - {repoURL: x, ref: own}\n    - path: chart\n"
)
HELMFILE = (
    "releases:\n  - {name: other, chart: ./other}\n  - name: fluent-bit\n    chart: ./chart\n"
)
FROM_CONFIG_MAP = RELEASE + "  valuesFrom: [{kind: ConfigMap, name: own}]\n"
KUSTOMIZATION = (
    "helmGlobals: {chartHome: .}\nhelmCharts:\n  - name: chart\n    releaseName: agent\n"
)


def indented(columns):
    return textwrap.indent(KAFKA_FRAGMENT, " " * columns)


def holder(kind, field):
    return f"---\napiVersion: v1\nkind: {kind}\nmetadata: {{name: own, namespace: logging}}\n{field}:\n  values.yaml: |\n{indented(4)}"


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    write(tmp_path, FRAGMENTS | {"prod.yaml": KAFKA_FRAGMENT})


def case(name, files, changed=None, **options):
    return pytest.param(files, changed or next(iter(files)), id=name, **options)


@pytest.mark.parametrize(
    ("files", "changed"),
    [
        case("flux", {"release.yaml": f"{RELEASE}  values:\n{indented(4)}"}),
        case("flux-config-map", {"release.yaml": FROM_CONFIG_MAP + holder("ConfigMap", "data")}),
        case(
            "flux-config-map-elsewhere",
            {"release.yaml": FROM_CONFIG_MAP, "a/own.yaml": holder("ConfigMap", "data")},
            "a/own.yaml",
        ),
        case("argo-text", {"app.yaml": f"{APPLICATION}    helm:\n      values: |\n{indented(8)}"}),
        case(
            "argo-sources",
            {"app.yaml": f"{SOURCES}      helm:\n        valuesObject:\n{indented(10)}"},
        ),
        case(
            "argo-file",
            {"app.yaml": SOURCES + "      helm: {valueFiles: [$own/prod.yaml]}\n"},
            "prod.yaml",
        ),
        case(
            "helmfile", {"helmfile.yaml": f"{HELMFILE}    values:\n      - flush: 2\n{indented(8)}"}
        ),
        case(
            "helmfile-file", {"helmfile.yaml": f"{HELMFILE}    values: [prod.yaml]\n"}, "prod.yaml"
        ),
        case(
            "kustomize",
            {"kustomization.yaml": f"{KUSTOMIZATION}    valuesInline:\n{indented(6)}"},
            marks=needs_kubectl,
        ),
        case(
            "kustomize-file",
            {"kustomization.yaml": f"{KUSTOMIZATION}    valuesFile: prod.yaml\n"},
            "prod.yaml",
            marks=needs_kubectl,
        ),
        case(
            "flux-generator",
            {
                "release.yaml": FROM_CONFIG_MAP,
                "kustomization.yaml": "resources: [release.yaml]\ngeneratorOptions: {disableNameSuffixHash: true}\n"
                "configMapGenerator: [{name: own, files: [values.yaml=prod.yaml]}]\n",
            },
            "prod.yaml",
            marks=needs_kubectl,
        ),
        case(
            "flux-overlay",
            {
                "prod/kustomization.yaml": "resources: [../base]\npatches: [{path: patch.yaml}]\nnamePrefix: prod-\n",
                "prod/patch.yaml": f"{RELEASE}  values:\n{indented(4)}",
                "base/kustomization.yaml": "resources: [release.yaml]\n",
                "base/release.yaml": f"{RELEASE}  values: {{flush: 2}}\n",
            },
            "prod/patch.yaml",
            marks=needs_kubectl,
        ),
    ],
)
def test_lines_are_only_added_to_the_file_that_has_the_values(tmp_path, files, changed):
    write(tmp_path, files)
    [(name, text)] = patched(EDITS, next(iter(files))).items()
    assert name == changed
    assert text.startswith((tmp_path / name).read_text())


@pytest.mark.parametrize(
    ("name", "text"),
    [("release.yaml", RELEASE), ("app.yaml", APPLICATION), ("helmfile.yaml", HELMFILE)],
)
def test_wrapper_without_values_gets_them(tmp_path, name, text):
    write(tmp_path, TREE | {name: text})
    assert list(patched([setting("service", "flush", "1", file="main.yaml")], name)) == [name]


def test_variable_of_flux_stays_in_an_edited_text(tmp_path):
    write(
        tmp_path,
        {
            "release.yaml": f"{RELEASE}  values:\n{indented(4)}".replace(
                "events", "${TOPIC:=events}"
            )
        },
    )
    release = yaml.safe_load(patched(EDITS, "release.yaml")["release.yaml"])
    assert release["spec"]["values"]["config"]["outputs"].endswith(
        "Topics ${TOPIC:=events}\n    Retry_Limit no_limits\n"
    )


def test_values_of_a_secret_are_not_copied(tmp_path):
    write(
        tmp_path,
        {
            "release.yaml": RELEASE + "  valuesFrom: [{kind: Secret, name: own}]\n",
            "own.yaml": holder("Secret", "stringData"),
        },
    )
    with pytest.raises(
        NotExpressible, match=r"config\.outputs comes from values\.yaml in the Secret own"
    ):
        patched(EDITS, "release.yaml")
