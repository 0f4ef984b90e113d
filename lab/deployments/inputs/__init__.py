"""Turns a user's chart, manifests or config file into Kubernetes objects that run in the lab.

Such an *input* describes a log shipper as it runs in production. `lab.deployments.load` takes these
steps, each of which has a folder:

1. `sources` and `wrappers` read the input into a draft, which `objects` defines.
2. `discovery` and `other_programs` find the shipper's container, and read its config.
3. `adaptation` supplies what the shipper expects, such as certificates and permissions.
4. `coverage` checks that it will read the logs of the *writers*, which write a test's lines.
"""
