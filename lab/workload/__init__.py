"""Starts and stops the load of a run: the users' requests, and the blocking queries at Consul.

The programs are in loadtests/. `locust.py` runs them on this machine, and `in_pods.py` in the pods
of an existing cluster. The app that receives the requests is in images/workload.
"""
