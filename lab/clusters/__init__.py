"""Provides the Kubernetes nodes on which the lab runs.

`kind` creates the lab's own clusters, whose nodes are containers. `existing` uses labelled nodes of
a cluster that the user already has. The services on those nodes are the job of `lab.platform`.
"""
