"""Runs the lab's Kafka as a destination."""
