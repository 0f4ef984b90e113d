"""Lists the links of the chain. Each link is a module in this package that defines `LINK`, and has a line in `lab.experiments.links`."""

from importlib import import_module

from lab.checkers.result import Link
from lab.experiments.links import LINK_MODULES

LINKS: dict[int, Link] = {number: import_module(f"lab.checkers.links.{name}").LINK for number, name in LINK_MODULES.items()}
