"""Decides which result an experiment is expected to have on an existing cluster.

The built-in experiments expect lost nodes only because the lab starves its own nodes of CPU. An
existing cluster gets no such caps, so it is expected to hold instead. That also applies to a user's
copy which has kept a built-in expectation. Any other expectation stays as it is.
"""

from collections.abc import Sequence
from typing import Any

from lab.backends.existing.consul_load import changes_without_stand_in
from lab.checkers.links.nodes_not_ready import LINK as NODES_NOT_READY
from lab.experiments.coerce import coerce_to_field_types
from lab.experiments.load import EXPERIMENTS, ExperimentSource, read_source
from lab.experiments.yaml_source import to_plain_data

EXPECT_HELD = ("expected.verdict=held", "expected.links=[]")


def changes_for_existing_cluster(source: ExperimentSource, changes: Sequence[str]) -> list[str]:
    """Return the `--set` changes for an existing cluster. The user's come last, and so they win.

    Raises:
        Refused: the source is not YAML with fields.
    """
    changes = [*changes_without_stand_in(source), *changes]

    expectation = _read_expectation(source)
    builtin_expectations = (_read_expectation(read_source(name)) for name in EXPERIMENTS)

    if expectation in builtin_expectations and NODES_NOT_READY.number in expectation["links"]:
        return [*EXPECT_HELD, *changes]
    return changes


def _read_expectation(source: ExperimentSource) -> Any:
    """Return the field `expected` as written, such as `{"verdict": "held", "links": []}`."""
    fields = coerce_to_field_types(to_plain_data(source.parse_tree()))
    return fields.get("expected")
