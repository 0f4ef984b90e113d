"""Finds what could explain a run's results other than the experiment itself.

A *doubt* is such an explanation, for example a busy machine or a fault that had no effect. Each is
a function that yields *findings* (`finding.py`), and is listed in `table.py`. `explained.py` works
out which links and limits a finding could explain, and `apply.py` makes these unknown. The other
modules group the doubts by subject.
"""
