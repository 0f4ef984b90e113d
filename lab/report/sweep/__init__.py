"""Renders the result of a sweep, which repeats an experiment with different values of some fields.

Each combination of values is a *variant*, and each execution of a run is an *attempt*. The outputs
are made by `terminal`, `page` and `tables`, from the tables and statistics of the other modules.
"""
