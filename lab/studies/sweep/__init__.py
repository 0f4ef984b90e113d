"""Runs every combination of arms and values several times."""
