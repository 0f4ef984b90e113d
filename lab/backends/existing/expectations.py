"""Adapts what the built-in experiments expect to an existing cluster."""

from collections.abc import Sequence

from lab.experiments.load import EXPERIMENTS


def with_existing_cluster_defaults(experiment: str, changes: Sequence[str]) -> list[str]:
    """Return `changes`, preceded by the changes that make a built-in experiment expect an existing cluster to hold."""
    return [*(("expected.verdict=held", "expected.links=[]") if experiment in EXPERIMENTS else ()), *changes]
