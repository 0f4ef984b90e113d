"""Simulates the gossip pool and the chain around it, and compares the model with real runs and published results."""

COMPILE_TIME_TEXT = "about half a minute"
"""Compiling before the first simulation takes this long (23 s on an idle virtual machine)."""
