"""The node agent is the lab's only way into the nodes.

On kind, the agent runs in one privileged container next to the nodes, outside their CPU caps
(`__main__`). On an existing cluster, it runs as a privileged pod on each node (`daemon`), and
connects to a `coordinator`. Start with `commands`, which lists all that the agent can do.

The agent's image has only Python's standard library, and the lab sends it the Python files of this
folder as a package named `agent`. So imports are relative, and there are no subpackages.
"""
