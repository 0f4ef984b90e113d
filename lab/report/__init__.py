"""Renders histories and verdicts as self-contained pages, as text for the terminal, and as exports."""
