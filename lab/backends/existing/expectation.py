"""Decides which result an experiment is expected to have on an existing cluster."""

from collections.abc import Sequence
from typing import Any

from lab.checkers.links.nodes_not_ready import LINK as NODES_NOT_READY
from lab.experiments.coerce import coerce_to_field_types
from lab.experiments.load import EXPERIMENTS, ExperimentSource, read_source
from lab.experiments.yaml_source import to_plain_data

EXPECT_HELD = ("expected.verdict=held", "expected.links=[]")


def changes_for_existing_cluster(source: ExperimentSource, changes: Sequence[str]) -> list[str]:
    """Return the `--set` changes with which an experiment runs on an existing cluster.

    The built-in experiments expect lost nodes only because the lab starves its own nodes of CPU. An existing cluster is expected to hold
    instead, also in a copy that kept such an expectation. Any other expectation stays, and the user's `changes` take precedence.

    Raises:
        Refused: the source is not YAML with fields.
    """
    expected = _read_expectation(source)
    is_built_in = any(expected == _read_expectation(read_source(name)) for name in EXPERIMENTS)
    if is_built_in and NODES_NOT_READY.number in expected["links"]:
        return [*EXPECT_HELD, *changes]
    return list(changes)


def _read_expectation(source: ExperimentSource) -> Any:
    return coerce_to_field_types(to_plain_data(source.parse_tree())).get("expected")
