"""Simulates the gossip pool of Consul's agents, with the rules of memberlist and serf.

Each member probes one other member per second, and *suspects* a target that does not answer.
Unless the suspect refutes that in time, it is declared dead. Such news spreads in small UDP packets
to random members, and through an occasional exchange of complete lists, the *push/pull*.

The files use these words:

* A *member* is one process, identified by a number that is never reused.
* A *view* is what one member believes about another, the *subject*: a state and an incarnation.
* The *incarnation* is a version number, which only the subject raises, to refute an accusation.
* A *blocked* member gets no CPU. It sends and reads nothing, but its timers keep running.
* A *thinned* pool simulates only one member of every k (thinned.py).

All state is in the arrays of state.py, and Numba compiles the functions that change them. Start
reading at pool.py, and continue with loop.py.
"""
