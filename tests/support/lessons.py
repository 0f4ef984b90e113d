"""Names the lessons' experiment files that tests use."""

from lab.core.paths import project

QUERIES_CASCADE = str(project() / "docs/lessons/queries.yaml")
"""This is the cascade with blocking queries instead of the stand-in for the rest of the pool."""
