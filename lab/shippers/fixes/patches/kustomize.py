"""Writes edits as a kustomize patch for the rendered objects.

This is the last resort, for an input whose own files cannot express the edits. The patch is a new
folder. The user renders the input into it as rendered.yaml, and applies what kustomize builds:

    agent-fix/
        kustomization.yaml
        configmap-agent.yaml    the new config
        daemonset-agent.yaml    new volumes and variables
"""

import json
import re
import shlex
import tempfile
from collections.abc import Collection, Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import yaml

from lab.core.credentials import credentials_in_tree
from lab.core.errors import Refused
from lab.core.trees import strings
from lab.deployments.inputs.objects.draft import Draft, identity, new_object, pod_spec, text_field
from lab.deployments.inputs.sources.manifests import draft_of_files, with_encoded_values
from lab.deployments.inputs.wrappers.kustomization import render_kustomization
from lab.deployments.inputs.wrappers.renderer import FindProgram, Renderer
from lab.deployments.inputs.wrappers.repository import Repository
from lab.experiments.shipper import ShipperInput
from lab.logs.pod_specs import Object
from lab.shippers.fixes.changes import Changes, unused_path
from lab.shippers.fixes.config import ShipperConfig
from lab.shippers.fixes.patches.names import guessed_names
from lab.shippers.fixes.patches.secrets import config_credentials, has_secret, secrets_to_keep_out
from lab.shippers.fixes.text.yaml_text import edit_yaml

RENDERED_FILE = "rendered.yaml"


@dataclass(frozen=True, slots=True, repr=False)
class _PatchFile:
    """Holds a strategic merge patch, which is an object, or a JSON patch, which is a list.

    `target` selects the object to patch. It is None if the patch itself identifies that object.
    """

    name: str
    content: Object | list[Object]
    target: dict[str, str] | None

    @property
    def entry(self) -> Object:
        """Return the file's entry in the kustomization's `patches`."""
        return {"path": self.name, "target": self.target} if self.target else {"path": self.name}


def kustomize_patch(
    source: ShipperInput, original: Draft, expected: Draft, config: ShipperConfig
) -> Changes:
    """Return the files of a kustomization that turns the original objects into the expected ones.

    Raises:
        Refused: a file would have a secret.
    """
    guessed_namespace = guessed_names(source, original).get("namespace")
    files: list[_PatchFile] = []
    guards = []
    for item in expected.objects:
        before = original.find(*identity(item))
        if before is None or before == item:
            continue

        selector = _selector(original, item)
        item_files = list(_patch_files(before, item, selector, guessed_namespace))
        files += item_files
        # Kustomize fails by itself if a patch without a `target` finds no object.
        needs_guard = item_files and all(file.target for file in item_files)
        if needs_guard:
            guards.append(_guard(selector))

    contents = {file.name: file.content for file in files}
    # All of these files are new, so even a password of a values file would reach a new place.
    secrets = secrets_to_keep_out(source, original, config) | config_credentials(config)
    _refuse_secrets(contents, secrets, original.label)

    folder = unused_path(f"{original.name}-fix")
    changes = {folder / "kustomization.yaml": _kustomization_text(files, guards)}
    return changes | {folder / name: _to_yaml(content) for name, content in contents.items()}


def _refuse_secrets(contents: Object, secrets: Collection[str], label: str) -> None:
    has_named_secret = not set(credentials_in_tree(contents)).isdisjoint(secrets)
    if has_named_secret or any(has_secret(text, secrets) for text in strings(contents)):
        raise Refused(
            f"patch {label}",
            "only a kustomize patch can express the edits, "
            "and it would copy a credential or a value of a Secret into a file",
            "let the config read that value from a variable, which a Secret sets",
        )


def _guard(selector: dict[str, str]) -> Object:
    """Return a replacement that copies an object's name onto itself, and fails if it is missing.

    Kustomize would silently skip a patch whose `target` matches nothing.
    """
    return {"source": selector, "targets": [{"select": selector, "fieldPaths": ["metadata.name"]}]}


def _kustomization_text(files: list[_PatchFile], guards: list[Object]) -> str:
    kustomization = {
        "apiVersion": "kustomize.config.k8s.io/v1beta1",
        "kind": "Kustomization",
        "resources": [RENDERED_FILE],
        "patches": [file.entry for file in files],
    }
    text = _to_yaml(kustomization)
    if guards:
        text += "# These change nothing, but make kustomize fail if a patched object is missing.\n"
        text += _to_yaml({"replacements": guards})
    return text


def _to_yaml(tree: Any) -> str:
    return edit_yaml("", "set", (), tree)


def _selector(original: Draft, item: Object) -> dict[str, str]:
    """Return an object's `target`, which has the namespace only if kind and name are not enough."""
    kind, namespace, name = identity(item)
    selector = {"kind": kind, "name": name}
    names = [other["metadata"]["name"] for other in original.objects if other["kind"] == kind]
    if names.count(name) > 1:
        selector["namespace"] = namespace or "default"
    return selector


def _patch_files(
    before: Object, after: Object, selector: dict[str, str], guessed_namespace: str | None
) -> Iterator[_PatchFile]:
    """Yield the patches of one ConfigMap, Secret or workload."""
    kind, namespace, name = identity(after)
    if kind in ("ConfigMap", "Secret"):
        merged_fields = _changed_texts(before, after)
    else:
        # The JSON patch comes first, because a strategic merge may reorder the containers.
        if operations := _argument_operations(pod_spec(before), pod_spec(after)):
            yield _PatchFile(_file_name("arguments", name), operations, selector)
        pod = _pod_additions(pod_spec(before), pod_spec(after))
        if not pod:
            return
        merged_fields = {"spec": {"template": {"spec": pod}}}

    # If the lab has guessed the namespace, only a target can find the object in the user's cluster.
    is_guessed = namespace == guessed_namespace
    header = new_object(kind, "" if is_guessed else namespace, name, after["apiVersion"])
    target = selector if is_guessed else None
    yield _PatchFile(_file_name(kind.lower(), name), header | merged_fields, target)


def _changed_texts(before: Object, after: Object) -> Object:
    field = text_field(after["kind"])
    texts = _changed_fields(before[field], after[field])
    if after["kind"] == "Secret":  # Each new text is in `stringData`, and null deletes the old one.
        return {"data": dict.fromkeys(texts, None), field: texts}
    return {field: texts}


def _file_name(prefix: str, object_name: str) -> str:
    return re.sub(r"[^\w.-]", "-", f"{prefix}-{object_name}.yaml")


def _pod_additions(old_pod: Object, new_pod: Object) -> Object:
    """Return the new volumes, mounts, variables and security settings, for a strategic merge."""
    additions: Object = {}
    if volumes := _added_entries(old_pod, new_pod, "volumes"):
        additions["volumes"] = volumes

    for old, new in zip(old_pod["containers"], new_pod["containers"], strict=True):
        context = _changed_fields(old.get("securityContext", {}), new.get("securityContext", {}))
        fields = {
            "env": _added_entries(old, new, "env"),
            "volumeMounts": _added_entries(old, new, "volumeMounts"),
            "securityContext": context,
        }
        changed = {key: value for key, value in fields.items() if value}
        if changed:
            additions.setdefault("containers", []).append({"name": new["name"], **changed})
    return additions


def _argument_operations(old_pod: Object, new_pod: Object) -> list[Object]:
    """Return a JSON patch for new arguments, since a strategic merge would repeat all of them."""
    operations = []
    containers = zip(old_pod["containers"], new_pod["containers"], strict=True)
    for index, (old, new) in enumerate(containers):
        path = f"/spec/template/spec/containers/{index}"
        additions = []
        for field in ("command", "args"):
            old_words = old.get(field, [])
            words = new.get(field, [])[len(old_words) :]
            if old_words:
                additions += [_add_operation(f"{path}/{field}/-", word) for word in words]
            elif words:
                additions.append(_add_operation(f"{path}/{field}", words))

        if additions:
            is_same_container = {"op": "test", "path": f"{path}/name", "value": new["name"]}
            operations += [is_same_container, *additions]
    return operations


def _add_operation(path: str, value: Any) -> Object:
    return {"op": "add", "path": path, "value": value}


def _added_entries(old: Object, new: Object, field: str) -> list[Any]:
    return [entry for entry in new.get(field, ()) if entry not in old.get(field, ())]


def _changed_fields(old: Object, new: Object) -> Object:
    return {key: value for key, value in new.items() if (key, value) not in old.items()}


def render_kustomize_patch(
    source: ShipperInput,
    original: Draft,
    changes: Changes,
    *,
    helm: FindProgram,
    kubectl: FindProgram,
) -> Draft:
    """Return what kustomize makes of the original objects and the files of `kustomize_patch`."""
    label = f"the kustomize patch for {original.label}"
    objects = [
        with_encoded_values(item) if item["kind"] == "Secret" else item for item in original.objects
    ]
    plain_objects = json.loads(json.dumps(objects))  # `safe_dump` refuses subclasses of str.

    with tempfile.TemporaryDirectory(prefix="cascade-lab-") as folder_name:
        folder = Path(folder_name)
        (folder / RENDERED_FILE).write_text(yaml.safe_dump_all(plain_objects), encoding="utf-8")
        for path, text in changes.items():
            (folder / path.name).write_text(text, encoding="utf-8")
        renderer = Renderer(source, helm, kubectl, "", Repository(folder))
        output = render_kustomization(folder, label, renderer)

    content = [*original.content, *(text.encode() for text in changes.values())]
    return replace(original, objects=draft_of_files([output], label).objects, content=content)


def kustomize_notes(original: Draft, changes: Changes, reason: str) -> list[str]:
    """Return the sentences that say why the patch is a kustomize patch, and how to use it."""
    folder = shlex.quote(next(iter(changes)).parent.name)
    if original.kind == "chart":
        command = "helm template ..."
        overridden = "other values and later changes of the chart"
    else:
        command = "kubectl kustomize ..."
        overridden = "later changes of the original"

    notes = [
        (
            f"This is a kustomize patch for the rendered objects, in the new folder {folder}, "
            f"because {reason}."
        ),
        (
            "To use it, save the rendered objects, "
            f"for example with `{command} > {folder}/{RENDERED_FILE}`."
        ),
        (
            f"Then apply the output of `kubectl kustomize {folder}`. "
            "Or add its patches to your kustomization or to Helm's post-renderer."
        ),
    ]
    if any(path.name.startswith(("configmap-", "secret-")) for path in changes):
        notes.append(
            f"The patch has the whole config, so it overrides {overridden}. "
            "Restart the pods after applying it."
        )
    if any(path.name.startswith("secret-") for path in changes):
        notes.append(
            "The config comes from a Secret, and the patch has it as plain text. "
            "Review it before you commit it."
        )
    return notes
