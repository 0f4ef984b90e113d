"""Implements `lab shipper`, which tests whether a log shipper loses lines, and finds and proves a patch for it."""
