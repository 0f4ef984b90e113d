"""Turns a user's chart, manifests or config file into Kubernetes objects that run in the lab.

Such an *input* describes a log shipper as it runs in production. `detect.py` reads it into a
`Draft`, and `shipper.py` finds the shipper's container and reads its config. The other modules
supply what the shipper expects, such as variables and certificates, or check that it will read the
logs of the *writers*, the pods that write a test's lines. `lab.logs.load` calls them in order.
"""
