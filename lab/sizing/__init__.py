"""Sets the nodes' CPU caps to a multiple of their use, in a closed loop during a run's steady phase.

measure -> caps -> loop -> record        `loop` repeats the first two until the multiple holds
              check, corrections         what the kernel really applies, and what this machine needs changed
"""
