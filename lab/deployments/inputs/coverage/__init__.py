"""Tells whether a shipper reads and keeps the lines of a test, and what the test leaves out."""
