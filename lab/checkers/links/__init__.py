"""Checks the links of the cascade, with one module for each link.

A *link* is one step of the failure, such as "nodes become NotReady". Its module has a function
`check`, which compares the run with the run's own steady phase, and a constant `LINK`, which
declares the link's name and causes. A link *fires* if its measure passes a threshold, and is
*quiet* if it does not. `broker_away.py` is the shortest example.
"""
