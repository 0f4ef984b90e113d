"""Implements the clusters that the lab can use: its own kind cluster, and existing clusters."""
