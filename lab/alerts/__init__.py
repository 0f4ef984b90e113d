"""Tests Prometheus' alerting rules on the standard metrics of stored runs, for `lab alerts`.

`rules` reads the files, `evaluation` has Prometheus evaluate them, and `check` compares each alert
with the first NotReady node. `terminal`, `page` and `junit` show the `result`.
"""
