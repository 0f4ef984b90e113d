"""Judges a stored shipper test, and presents the verdict.

A scorecard has an outcome for each log shipper in each scenario. `history` reads a test, `judge`
turns it into the models of `verdicts`, and `wording` has the sentences that all outputs share.
"""
