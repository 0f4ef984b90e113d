"""Installs the lab on an existing cluster, which a kubeconfig context identifies.

The user labels some nodes for the lab. `checks` verifies that faults on those nodes are safe,
`objects` adapts the manifests, `install` starts a node agent on each node, and `cluster` lets a run
use the result.
"""
