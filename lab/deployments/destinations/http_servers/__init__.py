"""Runs the servers for all HTTP and gRPC outputs in one pod on the core node.

    shipper --> HAProxy --> receiver --> OpenSearch
                   `--> Collector --^

HAProxy, the *proxy*, ends TLS, checks the login, and names the output and the node in headers. The
*receiver* is the lab's own program (`lab.deployments.destinations.receiver`), from which the lab
reads all lines.
"""
