"""Holds all access to other systems, such as Docker, Kubernetes, Kafka, Consul and Vault.

Each module wraps one system or one way to reach it. An adapter turns that system's exceptions into
a `LabError`, so the rest of the lab needs to know neither the client libraries nor their errors.
"""
