"""Measures the platform during a run.

A *probe* is asked for readings at a fixed interval. A *watch* runs in its own thread, emits events,
and often keeps a cache that probes read. Most of them serve one *link*, which is a numbered step of
the cascade that `lab.checkers.links` judges. `table` lists the probes and watches of a run.
"""
