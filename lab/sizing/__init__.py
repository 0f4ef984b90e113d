"""Adapts an experiment's amounts to a machine, and sets the nodes' CPU caps. `node_sizing` takes all steps of one run."""
