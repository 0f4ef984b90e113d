"""Runs one experiment on kind, on an existing cluster or in the simulator, judges it, and defines what a stored result offers."""
