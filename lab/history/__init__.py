"""Writes and reads the *history* of a run, the file of events from which its verdict is made.

Start with `history.py`. A run writes through `recorder.py`, and everything else only reads.
"""
