"""Declares the fields of an Argo CD Application that the lab reads.

An Application has one or more *sources*. Each is a Helm chart, or a folder in git with manifests:

    spec:
      source: {repoURL: https://helm.vector.dev, chart: vector, helm: {valueFiles: [prod.yaml]}}
      destination: {namespace: logging}
"""

import re
from typing import Any

from pydantic import Field

from lab.core.credentials import without_login
from lab.core.errors import Command, Refused
from lab.deployments.inputs.wrappers.fields import Fields, Metadata


class Parameter(Fields):
    """Holds a single Helm value, such as {name: image.tag, value: "4.0"}."""

    name: str
    value: str | bool = ""
    force_string: bool = False


class _FileParameter(Fields):
    name: str
    path: str


class Helm(Fields):
    """Holds the options with which Argo CD renders a source's chart."""

    release_name: str = ""
    namespace: str = ""
    value_files: list[str] = []
    ignore_missing_value_files: bool = False
    values: str = ""  # This is YAML text, which counts only without `values_object`.
    values_object: dict[str, Any] | None = None
    parameters: list[Parameter] = []
    file_parameters: list[_FileParameter] = []


class Source(Fields):
    """Holds a chart or a folder in git. A source with only a `ref` just supplies values files."""

    repo_url: str = Field("", alias="repoURL")
    target_revision: str = ""
    chart: str = ""
    path: str = ""
    ref: str = ""
    helm: Helm | None = None
    kustomize: dict[str, Any] = {}
    directory: dict[str, Any] = {}
    plugin: dict[str, Any] | None = None  # Even an empty mapping selects a plugin.

    @property
    def is_oci(self) -> bool:
        return self.repo_url.startswith("oci://")

    @property
    def is_chart(self) -> bool:
        """Return whether the fields alone show a chart. A plain `path` may lead to one too."""
        return bool(self.chart or self.helm or self.is_oci)

    @property
    def produces_manifests(self) -> bool:
        return bool(self.path) or self.is_chart

    @property
    def location(self) -> str:
        return f"{self.path} in {without_login(self.repo_url)}"


class _Destination(Fields):
    namespace: str = ""


class _ApplicationSpec(Fields):
    destination: _Destination = _Destination()
    source: Source | None = None
    sources: list[Source] = []


class Application(Fields):
    """Holds an Application, which has either one `source` or a list of `sources`."""

    metadata: Metadata
    spec: _ApplicationSpec

    @property
    def label(self) -> str:
        return f"the Application {self.metadata.name}"

    def refusal(self, cause: str) -> Refused:
        """Return the error for something that only Argo CD itself can render."""
        command = f"argocd app manifests {self.metadata.name} | lab shipper test -"
        return Refused(f"use {self.label}", cause, "let Argo CD render it: " + Command(command))

    def expand_variables(self, text: str) -> str:
        """Replace $ARGOCD_APP_NAME and $ARGOCD_APP_NAMESPACE, which may also have braces."""
        values = {"NAME": self.metadata.name, "NAMESPACE": self.spec.destination.namespace}
        return re.sub(
            r"\$\{?ARGOCD_APP_(NAMESPACE|NAME)\b\}?", lambda match: values[match[1]], text
        )
