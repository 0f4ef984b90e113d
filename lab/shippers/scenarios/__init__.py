"""Defines the scenarios of a shipper test. Each is one way in which a log shipper can lose lines.

A scenario is a sequence of steps on one node, and the scenarios that run at the same time form a
*round*. `table.py` lists the built-in scenarios, and `search.py` makes random ones.
"""
