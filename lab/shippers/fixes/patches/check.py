"""Compares the Kubernetes objects of a patched input with the intended ones.

Both sides are first normalized: configs are parsed, checksums are removed, and lists such as
`volumes` become mappings by name. Each remaining difference becomes a sentence, such as "In the
DaemonSet agent, spec.template.spec.volumes.state is missing."
"""

from collections.abc import Collection, Iterator
from dataclasses import dataclass
from typing import Any, NamedTuple

from lab.core.errors import Refused
from lab.core.redaction import redact
from lab.deployments.formats.tree import KeyPath
from lab.deployments.inputs.objects.draft import Draft, secret_values
from lab.experiments.shipper import ShipperInput
from lab.logs.pod_specs import Object
from lab.shippers.fixes.patches.normal_form import normal_objects
from lab.shippers.fixes.text.trees import dotted

_ABSENT = object()  # None would not do, because a field may be null.


class Location(NamedTuple):
    """Identifies an object, or a field within it such as `("spec", "template")`."""

    kind: str
    namespace: str
    name: str
    field: KeyPath = ()

    @property
    def is_whole_object(self) -> bool:
        return not self.field

    def child(self, key: str | int) -> "Location":
        return self._replace(field=(*self.field, key))


@dataclass(frozen=True, slots=True)
class _Difference:
    location: Location
    problem: str

    def describe(self) -> str:
        kind, _, name, field = self.location
        if field:
            return f"In the {kind} {name}, {dotted(field)} {self.problem}."
        return f"The {kind} {name} {self.problem}."


def differences(
    expected: Draft, actual: Draft, source: ShipperInput, unstable: Collection[Location] = ()
) -> list[str]:
    """Return a sentence for each difference between the objects. No sentence quotes a value.

    `expected` is the original input after `apply_edits`, and `actual` is the patched input. The
    locations in `unstable`, which come from `unstable_locations`, are ignored. If a side cannot be
    read, the result is one sentence that says why.
    """
    secrets = expected.secrets | actual.secrets | secret_values(expected) | secret_values(actual)
    try:
        expected_objects = _objects_by_location(expected, source)
        actual_objects = _objects_by_location(actual, source)
    except Refused as error:
        return [redact(f"The lab {error.failure}: {error.cause}.", secrets)]

    return [
        redact(difference.describe(), secrets)
        for difference in _compare_objects(expected_objects, actual_objects)
        if not _is_unstable(difference.location, unstable)
    ]


def _is_unstable(location: Location, unstable: Collection[Location]) -> bool:
    if not location.is_whole_object:
        return location in unstable
    # An object with a random name has another one in each rendering, so only its kind can match.
    return any(other.is_whole_object and other.kind == location.kind for other in unstable)


def unstable_locations(first: Draft, second: Draft, source: ShipperInput) -> set[Location]:
    """Return where two renderings of the same input differ, as in a random password or a time."""
    first_objects = _objects_by_location(first, source)
    second_objects = _objects_by_location(second, source)
    return {difference.location for difference in _compare_objects(first_objects, second_objects)}


def _objects_by_location(draft: Draft, source: ShipperInput) -> dict[Location, Object]:
    return {Location(*identity): item for identity, item in normal_objects(draft, source).items()}


def _compare_objects(
    expected: dict[Location, Object], actual: dict[Location, Object]
) -> Iterator[_Difference]:
    for location in expected | actual:
        yield from _compare(
            expected.get(location, _ABSENT), actual.get(location, _ABSENT), location
        )


def _compare(expected: Any, actual: Any, location: Location) -> Iterator[_Difference]:
    if isinstance(expected, list) and isinstance(actual, list):
        expected = dict(enumerate(expected))
        actual = dict(enumerate(actual))

    if actual is _ABSENT:
        yield _Difference(location, "is missing")
    elif expected is _ABSENT:
        yield _Difference(location, "is not intended")
    elif isinstance(expected, dict) and isinstance(actual, dict):
        for key in expected | actual:
            yield from _compare(
                expected.get(key, _ABSENT), actual.get(key, _ABSENT), location.child(key)
            )
    elif expected != actual or isinstance(expected, bool) != isinstance(actual, bool):
        # The second test is needed because True equals 1 in Python.
        yield _Difference(location, "has another value than intended")
