"""Installs the lab's *platform* on a cluster, and resets it between runs.

The platform is Kafka, Consul, Vault, the load balancer and the workload's pods. `cluster` gives
access to them, `overlays` adapts their manifests to an experiment, and `reset` starts them afresh.
The nodes themselves are created by `lab.clusters`.
"""
