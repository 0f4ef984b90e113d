"""Each file checks one link of the chain."""
