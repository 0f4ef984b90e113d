"""Writes edits as a kustomize patch for the rendered objects, for an input whose own files cannot express them."""

import json
import re
import shlex
import tempfile
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import yaml

from lab.core.errors import Refused
from lab.logs.deployment import Object, ShipperInput
from lab.logs.formats.text import strings
from lab.logs.inputs.draft import Draft, identity, new_object, pod_spec, text_field
from lab.logs.inputs.manifests import draft_of_files, with_encoded_values
from lab.logs.inputs.wrappers.kustomization import render_kustomization
from lab.logs.inputs.wrappers.renderer import FindProgram, Renderer
from lab.logs.inputs.wrappers.repository import Repository
from lab.shippers.fixes.changes import Changes, unused_path
from lab.shippers.fixes.config import ShipperConfig
from lab.shippers.fixes.patches.names import guessed_names
from lab.shippers.fixes.patches.secrets import has_secret, secrets_to_keep_out
from lab.shippers.fixes.text.yaml_text import edit_yaml

RENDERED_FILE = "rendered.yaml"


def kustomize_patch(source: ShipperInput, original: Draft, expected: Draft, config: ShipperConfig) -> Changes:
    """Return the files of a kustomization, in a new folder, that turns the original objects into the expected ones.

    Kustomize fails if an object is missing, but it skips a patch that has a `target`. Only two kinds of patch therefore get one: a JSON
    patch, and one for an object whose namespace is unknown. If an object has no other patch, a replacement fails in their place.

    Raises:
        Refused: a file would have a secret.
    """
    files: dict[str, Any] = {}
    patches: list[Object] = []
    guards: list[Object] = []
    for item in expected.objects:
        kind, namespace, name = identity(item)
        before = original.find(kind, namespace, name)
        if before is None or before == item:
            continue
        has_any_namespace, target, own = namespace == guessed_names(source, original).get("namespace"), _target(original, item), []
        for prefix, patch in _patches(before, item, "" if has_any_namespace else namespace):
            file = re.sub(r"[^\w.-]", "-", f"{prefix}-{name}.yaml")
            files[file] = patch
            own.append({"path": file, "target": target} if has_any_namespace or isinstance(patch, list) else {"path": file})
        patches += own
        if own and all("target" in entry for entry in own):
            guards.append({"source": target, "targets": [{"select": target, "fieldPaths": ["metadata.name"]}]})
    secrets = secrets_to_keep_out(source, original, config)
    if any(has_secret(text, secrets) for text in strings(files)):
        cause = "only a kustomize patch can express the edits, and it would copy a credential or a value of a Secret into a file"
        raise Refused(f"patch {original.label}", cause, "let the config read that value from a variable, which a Secret sets")
    start = {"apiVersion": "kustomize.config.k8s.io/v1beta1", "kind": "Kustomization", "resources": [RENDERED_FILE]}
    kustomization = edit_yaml("", "set", (), start | {"patches": patches})
    if guards:
        kustomization += "# These change nothing, but make kustomize fail if a patched object is missing.\n"
        kustomization += edit_yaml("", "set", (), {"replacements": guards})
    folder = unused_path(f"{original.name}-fix")
    return {folder / "kustomization.yaml": kustomization} | {folder / name: edit_yaml("", "set", (), tree) for name, tree in files.items()}


def _target(original: Draft, item: Object) -> dict[str, str]:
    """Return the selector of an object. It has the namespace only if another object has the same kind and name."""
    kind, namespace, name = identity(item)
    has_twin = sum((other["kind"], other["metadata"]["name"]) == (kind, name) for other in original.objects) > 1
    return {"kind": kind, "name": name} | ({"namespace": namespace or "default"} if has_twin else {})


def _patches(before: Object, after: Object, namespace: str) -> Iterator[tuple[str, Any]]:
    """Yield the patches of one object, each with the start of its file's name."""
    kind = after["kind"]
    start = new_object(kind, namespace, after["metadata"]["name"], after["apiVersion"])
    if kind in ("ConfigMap", "Secret"):
        changed = _changed_fields(before[text_field(kind)], after[text_field(kind)])
        yield kind.lower(), start | ({"data": dict.fromkeys(changed)} if kind == "Secret" else {}) | {text_field(kind): changed}
        return
    old_pod, new_pod = pod_spec(before), pod_spec(after)
    pod = {"volumes": added} if (added := _added(old_pod, new_pod, "volumes")) else {}
    operations: list[Object] = []
    for index, (old, new) in enumerate(zip(old_pod["containers"], new_pod["containers"], strict=True)):
        fields: Object = {key: _added(old, new, key) for key in ("env", "volumeMounts")}
        fields["securityContext"] = _changed_fields(old.get("securityContext", {}), new.get("securityContext", {}))
        if any(fields.values()):
            pod["containers"] = [{"name": new["name"]} | {key: value for key, value in fields.items() if value}]
        operations += _argument_operations(old, new, f"/spec/template/spec/containers/{index}")
    if operations:  # They come first, because a strategic merge may reorder the containers.
        yield "arguments", operations
    if pod:
        yield kind.lower(), start | {"spec": {"template": {"spec": pod}}}


def _argument_operations(old: Object, new: Object, path: str) -> list[Object]:
    """Return a JSON patch, because a strategic merge would have to repeat all arguments."""
    operations: list[Object] = []
    for key in ("command", "args"):
        added = new.get(key, [])[len(old.get(key, [])) :]
        if old.get(key):
            operations += [{"op": "add", "path": f"{path}/{key}/-", "value": word} for word in added]
        elif added:
            operations.append({"op": "add", "path": f"{path}/{key}", "value": added})
    return [{"op": "test", "path": f"{path}/name", "value": new["name"]}, *operations] if operations else []


def _added(old: Object, new: Object, key: str) -> list[Any]:
    return [entry for entry in new.get(key, ()) if entry not in old.get(key, ())]


def _changed_fields(old: Object, new: Object) -> Object:
    return {key: value for key, value in new.items() if key not in old or old[key] != value}


def render_kustomize_patch(source: ShipperInput, original: Draft, changes: Changes, *, helm: FindProgram, kubectl: FindProgram) -> Draft:
    """Return what kubectl kustomize makes of the original objects with the files from `kustomize_patch`."""
    label = f"the kustomize patch for {original.label}"
    objects = [with_encoded_values(item) if item["kind"] == "Secret" else item for item in original.objects]
    with tempfile.TemporaryDirectory(prefix="cascade-lab-") as temporary:
        folder = Path(temporary)
        (folder / RENDERED_FILE).write_text(yaml.safe_dump_all(json.loads(json.dumps(objects))), encoding="utf-8")
        for path, text in changes.items():
            (folder / path.name).write_text(text, encoding="utf-8")
        output = render_kustomization(folder, label, Renderer(source, helm, kubectl, "", Repository(folder)))
    content = [*original.content, *(text.encode() for text in changes.values())]
    return replace(original, objects=draft_of_files([output], label).objects, content=content)


def kustomize_notes(original: Draft, changes: Changes, reason: str) -> list[str]:
    """Return the sentences that say why the patch is a kustomize patch, and how to use it."""
    folder = shlex.quote(next(iter(changes)).parent.name)
    command = "helm template ..." if original.kind == "chart" else "kubectl kustomize ..."
    notes = [
        f"This is a kustomize patch for the rendered objects, in the new folder {folder}, because {reason}.",
        f"To use it, save the rendered objects, for example with `{command} > {folder}/{RENDERED_FILE}`.",
        f"Then apply the output of `kubectl kustomize {folder}`. Or add its patches to your kustomization or to Helm's post-renderer.",
    ]
    if any(path.name.startswith(("configmap-", "secret-")) for path in changes):
        overridden = "other values and later changes of the chart" if original.kind == "chart" else "later changes of the original"
        notes.append(f"The patch has the whole config, so it overrides {overridden}. Restart the pods after applying it.")
    if any(path.name.startswith("secret-") for path in changes):
        notes.append("The config comes from a Secret, and the patch has it as plain text. Review it before you commit it.")
    return notes
