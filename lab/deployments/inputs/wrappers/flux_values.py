"""Reads the Helm values that a HelmRelease of Flux takes from ConfigMaps and Secrets.

    valuesFrom:
      - {kind: ConfigMap, name: vector-values}
      - {kind: Secret, name: kafka, valuesKey: password, targetPath: kafka.password}

The first entry is a whole values file, and the second a single value. The lab looks for these
objects in the user's working copy, where a Secret is often missing or encrypted with SOPS.
"""

import base64
from dataclasses import dataclass

from lab.core.credentials import possible_secrets
from lab.core.errors import Command, Refused
from lab.core.redaction import CREDENTIAL_NAME
from lab.deployments.formats.text import decode, section
from lab.deployments.formats.yaml_files import yaml_config
from lab.deployments.inputs.sources.manifests import YAML_SUFFIXES
from lab.deployments.inputs.sources.release import Origin, Release, WrappedValues
from lab.deployments.inputs.wrappers.fields import Fields
from lab.deployments.inputs.wrappers.flux_variables import substitute_variables
from lab.deployments.inputs.wrappers.renderer import Renderer
from lab.deployments.inputs.wrappers.repository import ObjectInFile
from lab.logs.pod_specs import Object

_STAND_IN_PASSWORD = "stand-in-password"  # noqa: S105
"""A random password would change the hash of the rendered objects from one process to the next."""


class ValuesReference(Fields):
    """Holds one entry of `valuesFrom`."""

    kind: str
    name: str
    values_key: str = "values.yaml"
    target_path: str = ""
    optional: bool = False

    @property
    def label(self) -> str:
        return f"the {self.kind} {self.name}"


@dataclass(slots=True)
class ValuesLoader:
    """Adds referenced values to `release`. `owner` is the HelmRelease, which is in `namespace`."""

    release: Release
    owner: Object
    namespace: str
    renderer: Renderer

    def add(self, reference: ValuesReference) -> None:
        """Add the values of one entry, and tell the user where they come from.

        If they cannot be read, a password is invented, and a missing optional object is left out.
        Anything else is refused.
        """
        repository = self.renderer.repository
        found = repository.find_object(reference.kind, reference.name, self.namespace)
        text = _referenced_text(found.item, reference) if found else None

        if found and text is not None:
            self._add_text(reference, text)
            note = f"The values of {reference.label} are read from {found.file}."
        elif CREDENTIAL_NAME.search(reference.target_path):
            target = reference.target_path
            self.release.settings.append(("--set-string", f"{target}={_STAND_IN_PASSWORD}"))
            note = f"The value {target} from {reference.label} gets a password of the lab."
        elif reference.optional and not found:
            note = (
                f"The optional values from {reference.label} are left out, "
                "because the lab cannot find it. To add it, use -f FILE."
            )
        else:
            raise self._unreadable_error(reference, found)

        self.renderer.notes.append(note)
        if found:
            repository.consumed_as_values.append(found.item)

    def _add_text(self, reference: ValuesReference, text: str) -> None:
        if reference.kind == "ConfigMap":
            text = substitute_variables(text, self.renderer, owner=self.owner)
        if reference.target_path:
            self._add_single_value(reference, text)
        else:
            self._add_values_file(reference, text)

    def _add_values_file(self, reference: ValuesReference, text: str) -> None:
        label = f"{reference.values_key} in {reference.label}"
        origin = Origin(reference.kind, reference.name, ("data", reference.values_key))
        file = WrappedValues(path="", label=label, text=text, origin=origin)
        if reference.kind == "Secret":
            self._hide_in_messages(possible_secrets(yaml_config(file)))
        self.release.values.append(file)

    def _add_single_value(self, reference: ValuesReference, text: str) -> None:
        if reference.kind == "Secret":
            self._hide_in_messages({text.strip()})

        is_quoted = len(text) > 1 and text[0] == text[-1] and text[0] in "'\""
        if is_quoted:
            self.release.settings.append(("--set-string", f"{reference.target_path}={text[1:-1]}"))
        else:
            self.release.settings.append(("--set", f"{reference.target_path}={text}"))

    def _hide_in_messages(self, secrets: set[str]) -> None:
        self.renderer.secrets |= secrets
        self.release.secrets |= self.renderer.secrets  # An error of Helm may quote any of them.

    def _unreadable_error(self, reference: ValuesReference, found: ObjectInFile | None) -> Refused:
        """Say why values cannot be read, and name a command that supplies them.

        An example is `lab shipper test release.yaml -f <(kubectl get secret kafka -o yaml)`.
        """
        kubectl = f"kubectl --namespace {self.namespace}" if self.namespace else "kubectl"
        command = f"{kubectl} get {reference.kind.lower()} {reference.name} -o yaml"
        if found is None:
            reason = "neither the input nor its repository has it"
        elif "sops" in found.item:
            reason = "SOPS has encrypted it"
            if found.file.endswith(YAML_SUFFIXES):
                command = f"sops --decrypt {found.file}"
        else:
            reason = f"it has no usable key {reference.values_key} in {found.file}"

        original_arguments = self.renderer.wrapper_path
        if self.renderer.user_chart:
            original_arguments = f"{self.renderer.user_input.path} -f {original_arguments}"
        cause = f"it takes values from {reference.label}, and {reason}"
        advice = Command(f"lab shipper test {original_arguments} -f <({command})")
        return Refused(f"use {self.release.label}", cause, advice)


def _referenced_text(item: Object, reference: ValuesReference) -> str | None:
    """Return the text of a key in a ConfigMap or Secret, or None if it cannot be read."""
    if "sops" in item:
        return None
    text = section(item, "stringData").get(reference.values_key)
    if text is not None:
        return str(text)

    stored = section(item, "data").get(reference.values_key)
    if stored is None:
        return None
    if item["kind"] != "Secret":
        return str(stored)
    try:
        raw = base64.b64decode("".join(str(stored).split()), validate=True)
    except ValueError:  # It is a placeholder that a deployment tool fills in.
        return None
    return decode(raw, reference.label)
