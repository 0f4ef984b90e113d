"""Defines the result of putting edits into an input's files, from which `patch` makes the diff."""

from collections.abc import Sequence
from dataclasses import dataclass

from lab.deployments.inputs.objects.draft import Draft
from lab.shippers.fixes.changes import Changes
from lab.shippers.fixes.edits import Edit


@dataclass(frozen=True, slots=True, repr=False)
class EditedInput:
    """Holds changes that are known to render the intended objects.

    Args:
        notes: what the user must know or do. Secrets are not yet hidden.
        draft: the objects that the changed files render.
        edits: the edits that the changes make, which may differ from the requested ones.
        is_kustomization: whether the changes are a kustomize patch for the rendered objects.
    """

    changes: Changes
    notes: list[str]
    draft: Draft
    edits: Sequence[Edit]
    is_kustomization: bool = False
