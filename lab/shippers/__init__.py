"""Implements `lab shipper`, which tests whether a log shipper loses lines, and proves a patch.

A test goes through `planning`, `run` and `scorecard`. `fixes` finds a patch, and `proof` tests it.
"""
