"""Runs a planned shipper test on the lab's cluster, and leaves a history.

Read from the outside in: `on_kind`, `execute`, `rounds`, `scenario_run`, `shipper_tracker` and
`scenario_count`.
"""
