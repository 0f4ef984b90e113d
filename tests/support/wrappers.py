"""Writes a HelmRelease, an Application, a helmfile or a kustomization around one small chart."""

import json

import yaml

from tests.support.shipper_inputs import (
    find,
    fluent_bit,
    kubernetes_object,
    manifests,
)

CHART = {
    "charts/agent/Chart.yaml": "apiVersion: v2\nname: agent\nversion: 1.0.0\n",
    "charts/agent/values.yaml": "broker: default.example.com\ntopic: default-topic\n",
    "charts/agent/prod.yaml": "a: in-chart\n",
    "charts/agent/templates/agent.yaml": manifests(
        fluent_bit(brokers="{{ .Values.broker }}:9092").replace("events", "{{ .Values.topic }}"),
        namespace="",
    ),
    "charts/agent/templates/seen.yaml": """
apiVersion: v1
kind: ConfigMap
metadata: {name: seen}
data: {values: {{ toJson .Values | toJson }}, release: {{ .Release.Name }} }
""",
}
TEAM = {"broker": "queue.example.com", "topic": "team-logs"}
IN_GIT = {"chart": "./charts/agent", "sourceRef": {"kind": "GitRepository", "name": "platform"}}
IN_REPOSITORY = {
    "chart": "agent",
    "version": "1.x",
    "sourceRef": {"kind": "HelmRepository", "name": "team", "namespace": "flux-system"},
}


def helm_release(name="agent", chart=IN_GIT, **spec):
    return kubernetes_object(
        "HelmRelease",
        name,
        apiVersion="helm.toolkit.fluxcd.io/v2",
        spec={"chart": {"spec": chart}, **spec},
    )


def flux_source(kind, **spec):
    return kubernetes_object(
        kind, "team", "flux-system", apiVersion="source.toolkit.fluxcd.io/v1", spec=spec
    )


def application(*sources, **source):
    spec = (
        {"sources": list(sources)}
        if sources
        else {"source": {"repoURL": "https://git.example/p.git", "path": "charts/agent", **source}}
    )
    spec["destination"] = {"namespace": "logging"}
    return kubernetes_object(
        "Application", namespace="argocd", apiVersion="argoproj.io/v1alpha1", spec=spec
    )


def helmfile(head="", others=(), **release):
    releases = [
        *others,
        {"name": "agent", "namespace": "logging", "chart": "./charts/agent", **release},
    ]
    return head + yaml.safe_dump({"releases": releases})


def kustomization(top=None, **entry):
    return json.dumps(
        {
            "namespace": "logging",
            "helmCharts": [{"name": "agent", "releaseName": "agent", **entry}],
            **(top or {}),
        }
    )


def from_secret(**reference):
    return helm_release(valuesFrom=[{"kind": "Secret", "name": "login", **reference}])


WRAPPERS = {
    "helmrelease.yaml": [helm_release(values=TEAM)],
    "application.yaml": [application(helm={"valuesObject": TEAM})],
    "helmfile.yaml": helmfile(values=[TEAM]),
    "kustomization.yaml": kustomization(valuesInline=TEAM),
}


def seen(deployment):
    """Return the values that the chart got, without its two defaults."""
    values = json.loads(find(deployment, "ConfigMap", "seen")["data"]["values"])
    return {
        key: value
        for key, value in values.items()
        if value not in ("default.example.com", "default-topic")
    }


def release_name(deployment):
    return find(deployment, "ConfigMap", "seen")["data"]["release"]
