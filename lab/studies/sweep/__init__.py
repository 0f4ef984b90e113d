"""Runs a sweep: every variant of an experiment, several times, to compare them.

`plan.py` lists the runs, `on_containers.py` or `in_simulator.py` executes them, and `results.py`
writes the tables and the page.
"""
