"""Refuses files in languages that generate a deployment, such as Terraform.

Such a file would otherwise be refused as invalid YAML, with advice that does not help.
"""

import re

from lab.core.errors import Command, Refused
from lab.deployments.formats.text import TextFile
from lab.deployments.inputs.sources.manifests import has_objects

TERRAFORM_SUFFIXES = (".tf", ".tf.json", ".tfvars", ".tofu", "terragrunt.hcl")
_TERRAFORM_BLOCK = re.compile(r'(?m)^(?:(?:resource|data|module)(?: +"[\w-]+")+|terraform) *\{')
"""This recognises Terraform without a file name, as on standard input."""

_RENDER_COMMANDS = {"Jsonnet": "jsonnet FILE", "CUE": "cue export --out yaml"}
_LANGUAGE_BY_SUFFIX = {
    ".jsonnet": "Jsonnet",
    ".libsonnet": "Jsonnet",
    ".cue": "CUE",
    ".ts": "TypeScript",
    ".py": "Python",
    ".go": "Go",
}
"""Pulumi and cdk8s describe deployments in TypeScript, Python or Go."""

_CHART_ADVICE = "give the chart with its values: " + Command(
    "lab shipper test REPO/CHART -f values.yaml"
)


def refuse_other_language(file: TextFile) -> None:
    """Refuse a file that only another tool can turn into a chart's values or into manifests."""
    name = file.label.lower()
    if name.endswith(TERRAFORM_SUFFIXES) or _TERRAFORM_BLOCK.search(file.text):
        raise terraform_refusal(file.label)

    if has_objects(file):  # Plain JSON is also valid Jsonnet and CUE.
        return
    for suffix, language in _LANGUAGE_BY_SUFFIX.items():
        if name.endswith(suffix):
            command = _RENDER_COMMANDS.get(language, "COMMAND")
            raise Refused(
                f"use {file.label}",
                f"it is written in {language}, which the lab does not read",
                _CHART_ADVICE
                + "; or give its manifests: "
                + Command(f"{command} | lab shipper test -"),
            )


def terraform_refusal(label: str) -> Refused:
    """Return the error for a file or a folder of Terraform."""
    return Refused(
        f"use {label}",
        "it is written for Terraform, which the lab does not read",
        f"{_CHART_ADVICE}; `helm get values RELEASE -o yaml` prints those of an installed release",
    )
