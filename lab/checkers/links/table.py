"""The links of the chain: each is a file here, which ends with its record, and a line in `lab.experiments.links`."""

from importlib import import_module

from lab.checkers.result import Link
from lab.experiments.links import FILES

LINKS: dict[int, Link] = {number: import_module(f"lab.checkers.links.{name}").LINK for number, name in FILES.items()}
"""The links by number."""
