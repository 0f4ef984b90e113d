"""Adapts an experiment to a machine, and sets the nodes' CPU caps.

Once for a machine and workload, `calibrator` measures a `calibration`. Before each run, `fit` derives the experiment's `corrections`
from it. During the run's steady phase, `loop` sets the `caps` to a multiple of the nodes' use, and `check` reads them back.
"""
