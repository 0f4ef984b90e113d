"""Generates the load: Locust's requests and the blocking queries. The app and its sidecars are in images/workload."""
