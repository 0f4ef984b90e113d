"""Compares two runs, A and B, for `lab diff`.

`sides` puts both runs on one clock, and `tables` compares their settings and results. `page` and
`terminal` show the comparison.
"""
