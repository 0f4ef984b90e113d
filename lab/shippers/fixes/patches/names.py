"""Checks that a chart's patch does not depend on a release name or a namespace that the lab has made up."""

from collections.abc import Callable, Iterable

from lab.core.errors import Refused
from lab.core.formatting import join_with_and
from lab.logs.deployment import ShipperInput
from lab.logs.inputs.detect import is_plain_chart
from lab.logs.inputs.draft import Draft, dns_label

_SECOND_NAMES = {"release": "second-name", "namespace": "second-namespace"}
"""Each key is a field of `ShipperInput`, and the name of its option."""
_TITLES = {"release": "the release's name", "namespace": "the namespace"}


def guessed_names(source: ShipperInput, draft: Draft) -> dict[str, str]:
    """Return the `release` and the `namespace` with which the lab has rendered a chart, as far as the input does not give them."""
    if (release := draft.release) is None:
        return {}
    names = {"release": release.name} if release.is_name_guessed else {}
    if not source.namespace and release.namespace == f"shipper-{dns_label(release.name)}":
        names["namespace"] = release.namespace
    return names


def check_names(source: ShipperInput, draft: Draft, fits: Callable[[ShipperInput], bool]) -> list[str]:
    """Try a patch under a second release name and namespace, and return a note if it fits only the names that the user gave.

    Args:
        source: the input with the user's options.
        draft: its objects before the patch.
        fits: returns whether the patch gives the intended objects with other options.

    Raises:
        Refused: the patch depends on a name that the lab has guessed.
    """

    def fits_other(fields: Iterable[str]) -> bool:
        return fits(source.model_copy(update=guessed | {name: _SECOND_NAMES[name] for name in fields}))

    guessed = guessed_names(source, draft)
    # In a wrapper, --release selects a release and cannot rename it.
    if draft.release is None or fits_other(_SECOND_NAMES if is_plain_chart(source) else ["namespace"]):
        return []
    if guessed and not fits_other(guessed):
        needed = [name for name in guessed if not fits_other([name])] or list(guessed)
        cause = f"the patch depends on {join_with_and([_TITLES[name] for name in needed])}, which the input does not give"
        options = " ".join(f"--{name} {name.upper()}" for name in needed)
        raise Refused(f"patch {draft.label}", cause, f"add {options} as in your cluster; to see them: helm list --all-namespaces")
    given = {"release": draft.release.name, "namespace": draft.release.namespace}
    return [f"The patch fits only {join_with_and([f'the {key} {name}' for key, name in given.items() if key not in guessed])}."]
