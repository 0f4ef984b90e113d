"""Explains why an edit of a YAML text did not give the intended tree.

The usual obstacles are a merge key, a repeated key, and a value that an anchor shares. For example,
`a.size` cannot be changed in `{a: &x {size: 1}, b: *x}`, because `b.size` would change too.
"""

from lab.core.errors import Refused
from lab.deployments.formats.tree import KeyPath
from lab.shippers.fixes.text.tree_diff import TreeStep
from lab.shippers.fixes.text.trees import cannot_change
from lab.shippers.fixes.text.yaml_nodes import YamlNode


def explain_failure(root: YamlNode | None, path: KeyPath, steps: list[TreeStep]) -> Refused:
    """Return the error for an edit at `path` that consists of these steps."""
    if root:
        aliased_ids = {id(node.target) for node in root.walk() if node.target}
        for step in steps:
            nodes = _nodes_along(root, step.path)
            if error := _merge_or_duplicate_error(nodes, step, path):
                return error
            if error := _anchor_error(nodes, step, aliased_ids, path):
                return error

    cause = "the YAML around it has a form that the lab cannot edit without changing another value"
    return cannot_change(path, cause)


def _nodes_along(root: YamlNode, path: KeyPath) -> list[YamlNode]:
    """Return the root, and the value of each key of a path as far as the document has it."""
    nodes = [root]
    for key in path:
        parent = nodes[-1].resolved
        index = parent.index_of(key)
        if index is None:
            break
        nodes.append(parent.entries[index].value)
    return nodes


def _merge_or_duplicate_error(
    nodes: list[YamlNode], step: TreeStep, edit_path: KeyPath
) -> Refused | None:
    """Find a key on a step's path that is written twice, or that is removed but also inherited."""
    for depth, (node, key) in enumerate(zip(nodes, step.path, strict=False)):
        if isinstance(key, int):
            continue
        parent = node.resolved

        is_last_key = depth == len(step.path) - 1
        if step.action == "remove" and is_last_key and parent.inherited(key):
            cause = f"`{key}` comes from a merge key (<<)"
            return cannot_change(edit_path, cause, "write the merged keys out")

        written_keys = [entry.key.scalar_value for entry in parent.entries if entry.key]
        if written_keys.count(key) > 1:
            return cannot_change(edit_path, f"the key `{key}` appears twice", "remove one of them")
    return None


def _anchor_error(
    nodes: list[YamlNode], step: TreeStep, aliased_ids: set[int], path: KeyPath
) -> Refused | None:
    # A step that replaces or removes an existing value also touches everything inside it.
    value_exists = len(nodes) > len(step.path)  # The nodes are the root and one for each key.
    touched = [*nodes, *nodes[-1].walk()] if value_exists else nodes

    for node in touched:
        if id(node) in aliased_ids:
            cause = (
                f"the anchor &{node.anchor} shares it with another place, which would change too"
            )
            return cannot_change(path, cause, f"replace each *{node.anchor} by a copy of the value")
    return None
