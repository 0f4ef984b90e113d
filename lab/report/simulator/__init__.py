"""Compares the simulator with real runs and with published results."""
