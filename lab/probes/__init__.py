"""Probes take read-only measurements, each with its own time-out."""
