"""Judges the history of a run, with one file per link of the chain. The same history always gives the same verdict."""
