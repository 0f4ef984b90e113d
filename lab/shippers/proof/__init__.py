"""Runs `lab shipper fix`, which offers a patch only if tests prove that it prevents losses.

A *fix* is a set of edits against one cause of loss, and a *version* is the user's deployment with
some of the fixes. `plan` finds the fixes, `run` tests versions side by side, `pairs` chooses the
fixes, and `judge` decides whether they are offered. The other modules store and present the result.
"""
