"""Reads the Helm values that a HelmRelease of Flux takes from ConfigMaps and Secrets.

    valuesFrom:
      - {kind: ConfigMap, name: vector-values}
      - {kind: Secret, name: kafka, valuesKey: password, targetPath: kafka.password}

The first entry is a whole values file, and the second a single value. The lab looks for these
objects in the user's working copy, where a Secret is often missing or encrypted with SOPS.
"""

import base64
from dataclasses import dataclass

from lab.core.errors import Refused
from lab.logs.deployment import Object
from lab.logs.formats.text import decode, section
from lab.logs.formats.yaml_files import yaml_config
from lab.logs.inputs.credentials import CREDENTIAL_NAME, possible_secrets
from lab.logs.inputs.manifests import YAML_SUFFIXES
from lab.logs.inputs.release import Origin, Release, WrappedValues
from lab.logs.inputs.wrappers.fields import Fields
from lab.logs.inputs.wrappers.flux_variables import substitute
from lab.logs.inputs.wrappers.renderer import Renderer
from lab.logs.inputs.wrappers.repository import ObjectInFile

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


@dataclass(frozen=True, slots=True)
class ValuesFrom:
    """Adds referenced values to `release`. `owner` is the HelmRelease, which is in `namespace`."""

    release: Release
    owner: Object
    namespace: str
    renderer: Renderer

    def add(self, reference: ValuesReference) -> None:
        """Add the values of one entry, and tell the user where they come from."""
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
            repository.used.append(found.item)

    def _add_text(self, reference: ValuesReference, text: str) -> None:
        """Add a text as a values file, or as a single value if the reference has a target path."""
        if reference.kind == "ConfigMap":
            text = substitute(text, self.owner, self.renderer)

        target = reference.target_path
        origin = Origin(reference.kind, reference.name, ("data", reference.values_key))
        values = WrappedValues("", f"{reference.values_key} in {reference.label}", text, origin)
        if reference.kind == "Secret":
            content = [text] if target else yaml_config(values)
            self.renderer.secrets |= possible_secrets(content)
            self.release.secrets |= self.renderer.secrets

        is_quoted = len(text) > 1 and text[0] == text[-1] and text[0] in "'\""
        if not target:
            self.release.values.append(values)
        elif is_quoted:
            self.release.settings.append(("--set-string", f"{target}={text[1:-1]}"))
        else:
            self.release.settings.append(("--set", f"{target}={text}"))

    def _unreadable_error(self, reference: ValuesReference, found: ObjectInFile | None) -> Refused:
        """Say why values cannot be read, and name a command that supplies them."""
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

        arguments = self.renderer.wrapper_path
        if self.renderer.user_chart:
            arguments = f"{self.renderer.user_input.path} -f {self.renderer.wrapper_path}"
        cause = f"it takes values from {reference.label}, and {reason}"
        advice = f"lab shipper test {arguments} -f <({command})"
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
