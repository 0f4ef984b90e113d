"""Sizes the lab's nodes, so that an experiment loads them equally on any machine.

Each node gets a CPU *cap*, which is a fixed *multiple* of the CPU that it uses without faults.
`node_sizing` takes all steps for one run, and lab/sizing/README.md explains the design.
"""
