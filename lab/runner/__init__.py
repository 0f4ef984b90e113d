"""The runner executes an experiment and records its history."""
