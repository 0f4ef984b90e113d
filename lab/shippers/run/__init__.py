"""Runs a planned shipper test on the lab's cluster, and leaves a history."""
