"""Takes the shippers' requests in the servers' pod, and keeps their lines for the lab.

`server.py` is the program. Its image has only Python and cramjam, and the pod gets only the files
of this folder, without subfolders. So this package imports nothing else from the lab.
"""
