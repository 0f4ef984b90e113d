"""Runs in the servers' pod, where it takes or forwards the shippers' requests and keeps their lines until the lab reads them.

Its image has only Python and cramjam, so it imports nothing else from the lab. `server.py` is the program.
"""
