"""The node agent is the lab's only way into the nodes.

On kind it runs in one privileged container next to the nodes, outside their CPU caps (`__main__`). On an existing cluster it runs as a
privileged pod on each node (`daemon`) and connects to a `coordinator`. Its image has only Python's standard library and this package.
"""
