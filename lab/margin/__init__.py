"""Implements `lab margin`, which reads from a cluster's API how close its nodes are to starving.

`survey.py` sends the requests, `judge.py` turns one node's answers into a margin and a step, and
`result.py` defines what the command prints. Nothing here changes the cluster.
"""
