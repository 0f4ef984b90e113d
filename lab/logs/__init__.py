"""Reads a log shipper's chart, manifests or config, installs it, and counts the lines that arrive.

Both the cascade's experiments and the shipper tests of `lab.shippers` build on this package.
"""
