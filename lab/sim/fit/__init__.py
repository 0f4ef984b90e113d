"""Fits the simulator's `Costs` to runs on containers, for `lab calibrate --sim`.

observed.py reads what each run shows. equations.py and renewals.py solve for the costs that follow
from that, and by_simulation.py searches for the others. store.py reads the result.
"""
