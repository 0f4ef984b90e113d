"""Adapts an experiment's amounts to a machine, and sets the nodes' CPU caps.

The first run measures the `line_cost` in its warm-up, and stores it as the `calibration`. From that, `fit` derives the experiment's
`corrections`. In each run, `loop` sets the `caps` to a multiple of the nodes' use, and `check` reads them back.
"""
