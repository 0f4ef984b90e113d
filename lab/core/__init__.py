"""Holds the types, protocols, errors and small helpers that all other packages share.

Nothing here starts a process or opens a socket. Code that needs the outside world gets it through
a protocol, such as `Clock` or `Cluster`, which a higher package implements and a test can fake.
"""
