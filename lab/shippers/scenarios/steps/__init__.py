"""Has the steps of which scenarios are made.

`step.py` defines what a step is, and `table.py` lists all steps by their names in scenario files.
"""
