"""Searches for the *edge*: the value of a field at which nodes are lost or an SLO breaks.

`spec.py` says what to search, `bisection.py` chooses each value, and `search.py` drives the runs.
`edges.py` derives the edge from them, which `answer.py`, `page.py` and `exports.py` present.
"""
