"""Parses and edits YAML and classic configs in place."""
