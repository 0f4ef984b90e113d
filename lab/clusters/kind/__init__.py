"""Manages the lab's kind clusters in a container engine."""
