"""Pulls and builds the lab's images, and adds them to the node images."""
