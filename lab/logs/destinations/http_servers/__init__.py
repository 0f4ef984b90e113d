"""Runs the servers for all HTTP and gRPC outputs in one pod on the core node.

shipper --> HAProxy --> receiver --> OpenSearch
               `--> Collector --^

HAProxy ends TLS, checks the login and names the output and the node. The lab reads all lines from the receiver.
"""
