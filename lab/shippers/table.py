"""Keeps an import path of `TOPIC` that users' own probes rely on.

The table of stock shippers is `lab.logs.table`.
"""

from lab.logs.table import TOPIC

__all__ = ["TOPIC"]
