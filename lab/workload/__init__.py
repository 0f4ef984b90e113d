"""Generates user traffic and counts the log lines."""
