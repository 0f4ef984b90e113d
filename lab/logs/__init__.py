"""Reads a log shipper's chart, manifests or config, installs it, and counts the lines that arrive. Both products use it."""
