"""Has the servers to which the shippers of a test write. `servers.py` describes them, and `destination.py` says what they can do."""
