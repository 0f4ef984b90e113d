"""Defines the types for tests that call the command line in this process."""

from collections.abc import Callable
from dataclasses import dataclass


@dataclass(frozen=True)
class Answer:
    code: int
    text: str
    out: str
    """The part of the text that went to standard output."""


Lab = Callable[..., Answer]


SHORT = ("steady_s=12", "outage_s=12", "faults.0.heal_at_s=12", "flood_s=10", "recovery_s=60")
"""Changes that make a cascade quick to simulate."""
SET_SHORT = [f"--set={change}" for change in SHORT]
