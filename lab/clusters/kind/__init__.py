"""This package manages the lab's kind clusters in a container engine."""
