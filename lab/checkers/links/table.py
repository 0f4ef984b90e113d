"""Collects the *links*, the numbered steps of the cascade, in one table.

The list of links is in `lab.experiments.links`, because an experiment names links and may not
import the checkers. Each entry there is a module of this package that defines `LINK`.
"""

from importlib import import_module

from lab.checkers.result import Link
from lab.experiments.links import LINK_MODULES

LINKS: dict[int, Link] = {
    number: import_module(f"lab.checkers.links.{module_name}").LINK
    for number, module_name in LINK_MODULES.items()
}
"""All links by number, in the order of the cascade."""
