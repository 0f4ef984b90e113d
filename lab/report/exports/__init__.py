"""Exports a stored run to the formats of other programs, without side effects."""
