"""Decides which runs of an experiment to make, and leaves each run to `lab.backends`.

`single_run.py` makes one run, or a run with a fix and one without it. A *study* makes many runs in
one folder: a sweep compares variants (`sweep/`, `runbooks.py`), and an edge search finds the value
of a field at which harm begins (`edge/`).
"""
