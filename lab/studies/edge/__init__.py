"""Searches for the value of a field at which nodes are lost."""
