"""Substitutes variables in an object, as Flux does before it applies the object.

The lab does not read the variables' values, so `${LEVEL:=info}` becomes its default, `info`. The
escape `$${HOST}` becomes `${HOST}`. A plain `${HOST}` may be the shipper's variable, so it stays.
"""

import re
from typing import Any

from lab.deployments.formats.text import section
from lab.deployments.inputs.wrappers.renderer import Renderer
from lab.logs.pod_specs import Object

_VARIABLE = re.compile(r"\$(?P<escaped>\$\{)|\$\{(?P<name>\w+):?=(?P<default>[^}]*)\}")


def substitute_variables(tree: Any, renderer: Renderer, *, owner: Object) -> Any:
    """Return a tree with all its strings substituted, unless the object `owner` forbids that."""
    annotations = section(owner, "metadata", "annotations")
    if annotations.get("kustomize.toolkit.fluxcd.io/substitute") == "disabled":
        return tree

    def replacement(match: re.Match[str]) -> str:
        if match["escaped"]:
            return match["escaped"]
        renderer.notes.append(
            f"Flux's variable {match['name']} gets its default, "
            "because the lab does not read postBuild."
        )
        return match["default"]

    if isinstance(tree, dict):
        return {
            key: substitute_variables(value, renderer, owner=owner) for key, value in tree.items()
        }
    if isinstance(tree, list):
        return [substitute_variables(value, renderer, owner=owner) for value in tree]
    return _VARIABLE.sub(replacement, tree) if isinstance(tree, str) else tree
