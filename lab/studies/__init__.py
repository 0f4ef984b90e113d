"""Runs an experiment once, with a fix and its control, or many times to compare variants or to find a threshold."""
