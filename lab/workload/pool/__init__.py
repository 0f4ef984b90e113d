"""Plays the rest of a large gossip pool towards the lab's real Consul agents and servers.

This program is the *stand-in*. It runs in the node agent's container, which has only Python, so it
imports nothing but msgpack and its own modules. `lab.adapters.pool_stand_in` starts it.
"""
