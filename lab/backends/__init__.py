"""Runs one experiment: on kind, on an existing cluster, or in the simulator."""
