"""Explains why a program loses lines in a scenario, and which settings prevent it. Each program's advice is in PROGRAM.yaml."""
