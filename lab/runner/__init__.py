"""Runs an experiment on a real cluster, records its history, and heals every fault afterwards.

Start with `run`, which puts the parts together. `life_cycle` guarantees the clean-up, `phases`
follows the experiment from its steady state to its recovery, and `injector` injects the faults.

One rule keeps the machine clean: before the lab changes anything, it writes the undo to the
*ledger*, a file on disk. If the run dies, its `watchdog` process heals what the ledger lists.
"""
