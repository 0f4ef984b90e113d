"""Runs an experiment on the lab's own cluster, whose nodes are containers that kind creates.

Start with `runner`. It starts the lab through `local_lab`, and gives `lab.runner` the system under
test, which is in `world`. `prepare` has the steps before a run, and `release` those after it.
"""
