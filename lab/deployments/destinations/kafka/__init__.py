"""Runs the lab's Kafka as a destination.

`listeners.py` plans how the shippers reach the broker, `installer.py` restarts the broker with that
plan, and `destination.py` counts the lines in the topics.
"""
