"""Supplies the scorecard's advice for programs whose configs `lab shipper fix` does not edit."""

PATCHED_PROGRAMS = ("fluent-bit", "otel-collector", "filebeat")
"""`lab shipper fix` edits the configs of these programs."""
