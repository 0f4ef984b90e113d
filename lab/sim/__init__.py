"""Simulates the cascade without containers.

`gossip` simulates Consul's gossip pool message by message. `chain` models everything around it, and
writes a history for the usual checkers. `fit` derives the chain's parameters from real runs. Two
commands use the pool alone: `lab sim pool` (study.py) and `lab sim validate` (validate.py).
"""

COMPILE_TIME_TEXT = "about half a minute"
"""Compiling before the first simulation takes this long (23 s on an idle virtual machine)."""
