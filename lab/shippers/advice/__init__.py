"""Supplies the scorecard's advice: the edits of `lab shipper fix` in short lines, and printed settings for syslog-ng."""

PATCHED_PROGRAMS = ("fluent-bit", "otel-collector", "filebeat")
"""`lab shipper fix` edits the configs of these programs."""
