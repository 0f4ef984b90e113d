"""Runs an experiment on the lab's kind cluster."""
