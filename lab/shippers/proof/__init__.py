"""Runs `lab shipper fix`, which offers a patch only if tests prove that it prevents losses.

A *fix* is a set of edits against one cause of loss, and a *version* is the user's deployment with
some of the fixes. `plan` finds the fixes, `run` tests versions side by side, and `pairs` compares
them. The other modules present the stored result.
"""
