"""Reads a log shipper's deployment, installs it, and counts the lines that arrive. Experiments and `lab shipper` both use it."""
