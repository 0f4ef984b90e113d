"""Runs one experiment on a *back end*, and judges the result.

Start with `dispatch`, which chooses one of three back ends: `kind` (the lab's own containers),
`existing` (a user's cluster) or `simulator`. The first two supply the system under test to
`lab.runner`. All three leave a history, from which `judging` makes the verdict and the report.
"""
