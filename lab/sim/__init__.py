"""The simulator: a model of the gossip pool and of the chain around it, and comparisons with real runs and published results. Pure."""

COMPILING_TAKES = "about half a minute"
"""Compiling before the first simulation takes this long (23 s on an idle virtual machine)."""
