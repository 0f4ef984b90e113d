"""Implements the command line, which parses arguments, shows progress and sets the exit code."""
