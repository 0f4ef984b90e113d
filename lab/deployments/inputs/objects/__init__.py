"""Holds an input's objects, and shows a container's files and variables as its program would."""
