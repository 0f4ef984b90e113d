"""Runs an experiment on an existing cluster."""
