"""Implements the command line, which parses arguments, shows progress and sets the exit code.

`main.py` is the entry point, and `on_demand.py` says which module defines each command. A command
is a Typer function: its parameters are the options, and its docstring is the help that users see.
"""
