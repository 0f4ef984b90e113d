"""Defines the scenarios of a shipper test. A scenario is a sequence of steps, and `table.py` lists the built-in ones."""
