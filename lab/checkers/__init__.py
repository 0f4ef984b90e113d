"""Judges the history of a run. The same history always gives the same verdict.

Start with `judge.py`. It asks each module of `links` whether its step of the cascade happened,
`limits.py` whether the experiment's SLOs were kept, and `doubts` whether something other than the
experiment could explain these results. `verdict.py` defines the outcome. Most other modules either
select and summarize samples, such as `series.py`, or compute one part of the verdict.
lab/checkers/README.md has the rules that span several modules.
"""
