"""Finds the fixes that a deployment lacks, with one file for each program."""
