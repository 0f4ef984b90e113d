"""Runs an experiment many times to compare variants or to find a threshold."""
