"""Writes and reads the events of a run, and follows them to their causes."""
