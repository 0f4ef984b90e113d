"""Converts a stored run to the formats of other programs, for `lab export`.

An exporter takes a `StoredRun` and returns the content of its files, without writing them. `table`
lists the formats.
"""
