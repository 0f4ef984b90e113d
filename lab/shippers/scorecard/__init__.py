"""Judges a stored shipper test, and presents the verdict.

A scorecard has an outcome for each log shipper in each scenario. `history` reads a test, `judge`
makes its scorecard, and `wording` has the sentences that all forms of output share.
"""
