"""The node agent: one small program, and the lab's only way to the nodes.

On kind it runs in a privileged container beside the nodes, outside their CPU caps (`__main__`). On a team's cluster it is a privileged pod
on each node (`daemon`), which calls a `coordinator`. Handlers and answers are lines of JSON. Uses Python's standard library only, because its
image has nothing else.
"""
