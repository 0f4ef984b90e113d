"""Renders the report of one run."""
