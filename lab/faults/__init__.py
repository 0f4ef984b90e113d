"""Defines everything that a run can do to the platform on purpose, with one file for each kind.

* A *fault* is damage that can be undone, such as a frozen Kafka (`fault.py`).
* An *operator's action* is a step of a runbook, or one taken by hand (`operator_action.py`).

Each class is also the model of its entry in an experiment file, so users read its docstring and the
descriptions of its fields. `table.py` lists all classes, and `lab.runner` executes them.
"""
