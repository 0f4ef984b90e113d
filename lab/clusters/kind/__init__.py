"""Manages the lab's own Kubernetes clusters, whose nodes are containers that kind creates.

A start goes through these modules: `doctor` checks the machine, `engine` finds or starts the Docker
daemon (the *engine*), and `bring_up` creates a `cluster.KindCluster` and starts the platform on it.
"""
