"""Simulates the gossip pool of Consul's agents, with the rules of memberlist and serf.

Each member probes one other member per second, and *suspects* a target that does not answer.
Unless the suspect refutes that in time, it is declared dead. Such news spreads in small UDP packets
to random members, and through an occasional exchange of complete lists, the *push/pull*.

All state is in the arrays of state.py, and Numba compiles the functions that change them. Start
reading at pool.py, and continue with loop.py.
"""
