"""Shows how far the simulator can be trusted.

`worlds` compares it with runs on containers, and `validation` with published results.
"""
