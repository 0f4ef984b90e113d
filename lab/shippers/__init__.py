"""Describes the programs that can ship the pods' logs to Kafka, and builds their Kubernetes objects."""
