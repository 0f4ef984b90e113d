"""Checks that a chart's patch does not depend on a name that the lab has made up.

Helm needs a release name and a namespace, and the lab guesses them if the input gives none. A patch
for the DaemonSet "GUESSED-fluent-bit" would match nothing in the user's cluster. The patch is
therefore tried again under other names.
"""

from collections.abc import Callable, Iterable

from lab.core.errors import Command, Refused
from lab.core.formatting import join_with_and
from lab.deployments.inputs.objects.draft import Draft, dns_label
from lab.deployments.inputs.sources.detect import is_plain_chart
from lab.experiments.shipper import ShipperInput
from lab.shippers.fixes.config import made_up_namespace

_OTHER_NAMES = {"release": "second-name", "namespace": "second-namespace"}
"""Each key is a field of `ShipperInput`, and the name of its option."""
_TITLES = {"release": "the release's name", "namespace": "the namespace"}


def guessed_names(source: ShipperInput, draft: Draft) -> dict[str, str]:
    """Return those names of a chart that the lab has guessed, such as `{"release": "agent"}`."""
    release = draft.release
    if release is None:
        return {}

    names = {}
    if release.is_name_guessed:
        names["release"] = release.name
    if not source.namespace and release.namespace == made_up_namespace(dns_label(release.name)):
        names["namespace"] = release.namespace
    return names


def check_names(
    source: ShipperInput, draft: Draft, fits: Callable[[ShipperInput], bool]
) -> list[str]:
    """Try a patch under other names, and return a note if it fits only those that the user gave.

    `fits` renders the patch with other options, and tells whether it gives the intended objects.

    Raises:
        Refused: the patch depends on a name that the lab has guessed.
    """
    if draft.release is None:
        return []
    guessed = guessed_names(source, draft)

    def survives_renaming(fields: Iterable[str]) -> bool:
        """Render with other names in these fields. The remaining names stay as they were."""
        other_names = {field: _OTHER_NAMES[field] for field in fields}
        return fits(source.model_copy(update=guessed | other_names))

    # In a wrapper, --release selects a release and cannot rename it.
    renamable = ["release", "namespace"] if is_plain_chart(source) else ["namespace"]
    if survives_renaming(renamable):
        return []

    if guessed and not survives_renaming(guessed):
        needed = [field for field in guessed if not survives_renaming([field])]
        # If each name can change by itself, the patch depends on their combination.
        raise _ask_for_names(draft, needed or list(guessed))

    # The patch depends only on names that the user gave.
    names = {"release": draft.release.name, "namespace": draft.release.namespace}
    given = [f"the {field} {name}" for field, name in names.items() if field not in guessed]
    return [f"The patch fits only {join_with_and(given)}."]


def _ask_for_names(draft: Draft, fields: list[str]) -> Refused:
    titles = join_with_and([_TITLES[field] for field in fields])
    options = " ".join(f"--{field} {field.upper()}" for field in fields)
    return Refused(
        f"patch {draft.label}",
        f"the patch depends on {titles}, which the input does not give",
        f"add {options} as in your cluster; to see them: " + Command("helm list --all-namespaces"),
    )
