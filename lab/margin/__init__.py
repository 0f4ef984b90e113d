"""Implements `lab margin`, which reads from a cluster's API how close its nodes are to starving.

`survey.py` sends the requests. A node's `facts.py` come from a DaemonSet's log (`reports.py`), or
else from its kubelet (`cgroups.py` and `usage.py`). `judge.py` turns them into a range of margins,
`steps.py` says what to do, and `result.py` defines the output. Nothing here changes the cluster.
"""
