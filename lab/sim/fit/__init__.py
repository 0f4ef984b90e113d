"""Fits the simulator's free parameters to real runs."""
